{{- if and .Values.warnOfOpenClusters .Values.crds.enabled }}
{{- $name := printf "%s-%s-open" .Release.Namespace (include "driftkv.name" .) }}
# A manifest that says nothing about security stays open, and its author should know. Nothing is refused.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
spec:
  failurePolicy: Ignore
  matchConstraints:
    resourceRules:
    - apiGroups: [driftkv.io]
      apiVersions: ["*"]
      operations: [CREATE]
      resources: [kvclusters]
  validations:
  - expression: "!has(object.spec) || has(object.spec.security)"
    message: >-
      this KVCluster has no spec.security, so anyone who reaches it can read and write everything. Create it with
      `security: {mode: Required}`, or say `security: {mode: Disabled}` to keep it open without this warning.
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Warn]
{{- end }}
