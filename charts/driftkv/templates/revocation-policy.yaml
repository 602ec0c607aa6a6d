{{- if and .Values.warnOfRevocations .Values.crds.enabled }}
{{- $name := printf "%s-%s-revocation" .Release.Namespace (include "driftkv.name" .) }}
# An older manifest drops newer users, tokens and Redis databases. Its author is told, also in a dry run. Nothing is
# refused, because a revocation must not wait.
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
  variables:
  - name: users
    expression: "object.spec.?security.?users.orValue([])"
  - name: dropped
    expression: >-
      oldObject.spec.security.users.filter(old, !variables.users.exists(new, new.name == old.name &&
      old.tokens.all(had, new.tokens.exists(number, number >= had)))).map(old, string(old.name))
  - name: databases
    expression: "object.spec.?redis.?databases.orValue([])"
  - name: oldDatabases
    expression: "oldObject.spec.?redis.?databases.orValue([])"
  - name: closed
    expression: >-
      variables.oldDatabases.filter(old, !variables.databases.exists(new, new.number == old.number))
      .map(old, string(old.number))
  - name: remapped
    expression: >-
      variables.oldDatabases.filter(old, variables.databases.exists(new, new.number == old.number &&
      new.bucket != old.bucket)).map(old, string(old.number))
  - name: restricted
    expression: >-
      variables.oldDatabases.filter(old, variables.databases.exists(new, new.number == old.number &&
      !old.allow.all(had, had in new.allow))).map(old, string(old.number))
  validations:
  - expression: "size(variables.closed) == 0"
    messageExpression: >-
      'this drops Redis database ' + variables.closed.join(', ') +
      ', so its clients will fail. Its keys stay in their bucket. Is the manifest older than the cluster?'
  - expression: "size(variables.remapped) == 0"
    messageExpression: >-
      'this gives Redis database ' + variables.remapped.join(', ') +
      ' another bucket. Its keys do not move, and during the rollout two clients can take the same lock. ' +
      'Add a database with a new number instead.'
  - expression: "size(variables.restricted) == 0"
    messageExpression: >-
      'this takes an allowance from Redis database ' + variables.restricted.join(', ') +
      ', so the commands that need it will fail. Is the manifest older than the cluster?'
  - expression: "oldObject.spec.?security.?mode.orValue('Disabled') == 'Disabled' || size(variables.dropped) == 0"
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
