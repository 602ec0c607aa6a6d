{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "driftkv.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "driftkv.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports: [{port: 8080, protocol: TCP}]
    {{- with .Values.networkPolicy.from }}
    from: {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
