{{/* Releases may have dots in their names and digits at the beginning; Services may not. So `a.b` and `a-b` cannot both be in one namespace: Helm refuses the second. */}}
{{- define "driftkv.name" -}}
{{- $release := .Release.Name | replace "." "-" -}}
{{- if regexMatch "^[0-9]" $release -}}
{{- $release = printf "r-%s" $release -}}
{{- end -}}
{{- if .Values.fullnameOverride -}}
{{ .Values.fullnameOverride }}
{{- else if .Values.nameOverride -}}
{{ printf "%s-%s" $release .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- else if contains "driftkv" $release -}}
{{ printf "%s-operator" $release | trunc 63 | trimSuffix "-" }}
{{- else -}}
{{ printf "%s-driftkv-operator" $release | trunc 63 | trimSuffix "-" }}
{{- end -}}
{{- end -}}

{{/* A text as the value of a label. Versions may have a `+`, which Flux adds; labels may not. */}}
{{- define "driftkv.label" -}}
{{- $text := regexReplaceAll "[^-A-Za-z0-9_.]" . "_" | trunc 63 -}}
{{ regexReplaceAll "^[^A-Za-z0-9]+|[^A-Za-z0-9]+$" $text "" }}
{{- end -}}

{{/* A tag has no `+` either. */}}
{{- define "driftkv.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default (.Chart.AppVersion | replace "+" "_") }}
{{- end -}}

{{/* The namespaces that are watched, as JSON; none: all. */}}
{{- define "driftkv.namespaces" -}}
{{- if eq .Values.watch.scope "cluster" -}}
[]
{{- else -}}
{{ .Values.watch.namespaces | default (list .Release.Namespace) | toJson }}
{{- end -}}
{{- end -}}

{{- define "driftkv.selector" -}}
app.kubernetes.io/name: driftkv-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Not the version of the chart: Flux can change it with each commit, and would restart the operator. */}}
{{- define "driftkv.podLabels" -}}
{{ include "driftkv.selector" . }}
app.kubernetes.io/version: {{ include "driftkv.label" .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "driftkv.labels" -}}
{{ include "driftkv.podLabels" . }}
helm.sh/chart: {{ include "driftkv.label" (printf "%s-%s" .Chart.Name .Chart.Version) | quote }}
{{- end -}}

{{/* Where `helm test` makes its cluster: a namespace that the operator watches. */}}
{{- define "driftkv.testNamespace" -}}
{{ include "driftkv.namespaces" . | fromJsonArray | first | default .Release.Namespace }}
{{- end -}}

{{/* The name of that cluster: one for each release, so that what a test that was cut off left is found by the next. */}}
{{- define "driftkv.testCluster" -}}
selftest-{{ printf "%s/%s" .Release.Namespace .Release.Name | sha256sum | trunc 8 }}
{{- end -}}

{{/* Not the operator's selector: a test's pod is no operator. */}}
{{- define "driftkv.testLabels" -}}
app.kubernetes.io/name: driftkv-test
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "driftkv.label" (printf "%s-%s" .Chart.Name .Chart.Version) | quote }}
{{- end -}}

{{/* What the operator does with the objects of its clusters. */}}
{{- define "driftkv.rules" -}}
- apiGroups: [driftkv.io]
  resources: [kvclusters]
  verbs: [get, list, watch]
- apiGroups: [driftkv.io]
  resources: [kvclusters/status, kvbackups/status]
  verbs: [patch]
# A schedule makes backups, and deletes its own old ones with their snapshots.
- apiGroups: [driftkv.io]
  resources: [kvbackups]
  verbs: [list, watch, create, delete]
- apiGroups: [snapshot.storage.k8s.io]
  resources: [volumesnapshots]
  verbs: [list, create, patch, delete]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [services, configmaps, serviceaccounts]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [list, watch, delete]
# Claims are enlarged, and made from the snapshots of a backup.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [list, create, patch{{ if .Values.replaceVolumes }}, delete{{ end }}]
# The tokens and keys of each cluster. The Secret of a removed user is deleted. Secrets are never listed.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create, update, delete]
{{- if .Values.chaos.enabled }}
# Whether a namespace allows experiments, by its label.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
{{- end }}
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, watch, create, patch, delete]
- apiGroups: [monitoring.coreos.com]
  resources: [servicemonitors]
  verbs: [get, list, create, patch, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{- end -}}
