{{- if and .Values.aggregateRoles .Values.crds.enabled }}
{{- $name := printf "%s-%s" .Release.Namespace (include "driftkv.name" .) }}
# Kubernetes adds these rules to its roles view, edit and admin. None of them may write a status, because the
# operator trusts it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-view
  labels: {{- include "driftkv.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups: [driftkv.io]
  resources: [kvclusters, kvclusters/scale, kvbackups]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}-edit
  labels: {{- include "driftkv.labels" . | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
- apiGroups: [driftkv.io]
  resources: [kvclusters, kvclusters/scale, kvbackups]
  verbs: [create, update, patch, delete, deletecollection]
# `kubectl driftkv restore` reads the spec from the snapshots.
- apiGroups: [snapshot.storage.k8s.io]
  resources: [volumesnapshots]
  verbs: [get, list]
{{- end }}
