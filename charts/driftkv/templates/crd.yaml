{{- if .Values.crds.enabled }}
{{- range list "files/kvclusters.yaml" "files/kvbackups.yaml" }}
{{- $crd := $.Files.Get . }}
{{- if $.Values.crds.keep }}
{{- $crd = $crd | replace "\nmetadata:\n" "\nmetadata:\n  annotations:\n    helm.sh/resource-policy: keep\n" }}
{{- end }}
---
{{ $crd }}
{{- end }}
{{- end }}
