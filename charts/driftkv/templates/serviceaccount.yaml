apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "driftkv.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
