{{- if .Values.chaos.admissionPolicy.enabled }}
{{- $name := printf "%s-%s-chaos" .Release.Namespace (include "driftkv.name" .) }}
{{- $key := "chaos.driftkv.io/experiment" }}
# Who may set or change an experiment. To remove one heals, and is left to everybody who may change the KVCluster.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [driftkv.io]
      apiVersions: ["*"]
      operations: [CREATE, UPDATE]
      resources: [kvclusters]
  variables:
  - name: wanted
    expression: "has(object.metadata.annotations) && '{{ $key }}' in object.metadata.annotations ? object.metadata.annotations['{{ $key }}'] : ''"
  - name: before
    expression: "oldObject != null && has(oldObject.metadata.annotations) && '{{ $key }}' in oldObject.metadata.annotations ? oldObject.metadata.annotations['{{ $key }}'] : ''"
  # Removing only some of the short annotations would start the rest anew.
  - name: keepsShort
    expression: >-
      !has(object.metadata.annotations) ||
      !['latency', 'drop'].exists(name, 'chaos.driftkv.io/' + name in object.metadata.annotations) ||
      oldObject != null && ['latency', 'drop', 'for', 'experiment'].map(name, 'chaos.driftkv.io/' + name).all(key,
      object.metadata.?annotations[?key] == oldObject.metadata.?annotations[?key])
  - name: users
    expression: {{ .Values.chaos.admissionPolicy.users | toJson | quote }}
  - name: groups
    expression: {{ .Values.chaos.admissionPolicy.groups | toJson | quote }}
  validations:
  - expression: "variables.wanted == '' || variables.wanted == variables.before || request.userInfo.username in variables.users || request.userInfo.groups.exists(group, group in variables.groups)"
    messageExpression: "'the annotation {{ $key }} may be set or changed only by whom chaos.admissionPolicy names, and ' + request.userInfo.username + ' is not among them; anybody may remove it'"
    reason: Forbidden
  - expression: "variables.keepsShort || request.userInfo.username in variables.users || request.userInfo.groups.exists(group, group in variables.groups)"
    messageExpression: "'the annotations chaos.driftkv.io/latency, drop and for may be set or changed only by whom chaos.admissionPolicy names, and ' + request.userInfo.username + ' is not among them; anybody may remove them all together'"
    reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
{{- end }}
