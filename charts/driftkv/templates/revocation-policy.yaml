{{- if and .Values.warnOfRevocations .Values.crds.enabled }}
{{- $name := printf "%s-%s-revocation" .Release.Namespace (include "driftkv.name" .) }}
# An older manifest drops newer users and tokens. Its author is told, also in a dry run. Nothing is refused, because
# a revocation must not wait.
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
      operations: [UPDATE]
      resources: [kvclusters]
  matchConditions:
  - name: has-users
    expression: "oldObject.spec.?security.?mode.orValue('Disabled') != 'Disabled'"
  variables:
  - name: users
    expression: "object.spec.?security.?users.orValue([])"
  - name: dropped
    expression: >-
      oldObject.spec.security.users.filter(old, !variables.users.exists(new, new.name == old.name &&
      old.tokens.all(had, new.tokens.exists(number, number >= had)))).map(old, string(old.name))
  validations:
  - expression: "size(variables.dropped) == 0"
    messageExpression: >-
      'this revokes the newest token of ' + variables.dropped.join(', ') +
      ' for good. Is the manifest older than the cluster?'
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
