{{- /* What the operator reads to explain why a node does not run. It works without these rights, and then explains less. */ -}}
{{- define "driftkv.explanations" -}}
# Why a pod or a volume was not created.
- apiGroups: [""]
  resources: [events]
  verbs: [list]
{{- end -}}
{{- $name := include "driftkv.name" . }}
{{- $subject := dict "kind" "ServiceAccount" "name" $name "namespace" .Release.Namespace }}
# Which of the operators acts.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}-election
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}-election
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-election}
subjects:
- {{ toJson $subject }}
{{- if eq .Values.watch.scope "cluster" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
rules:
{{ include "driftkv.rules" . }}
{{ include "driftkv.explanations" . }}
{{- if .Values.annotateSnapshotContents }}
# The contents of a backup get its spec, because they can outlive their namespace.
- apiGroups: [snapshot.storage.k8s.io]
  resources: [volumesnapshotcontents]
  verbs: [get, patch]
{{- end }}
# Zones.
- apiGroups: [""]
  resources: [nodes]
  verbs: [get]
# Whether the class of a restore or of new volumes exists.
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Namespace }}-{{ $name }}}
subjects:
- {{ toJson $subject }}
{{- end }}
{{- if .Values.replaceVolumes }}
---
# An old volume is kept until its successor in another StorageClass is complete.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-volumes
  labels: {{- include "driftkv.labels" . | nindent 4 }}
rules:
- apiGroups: [""]
  resources: [persistentvolumes]
  verbs: [get, list, patch]
- apiGroups: [storage.k8s.io]
  resources: [storageclasses]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ .Release.Namespace }}-{{ $name }}-volumes
  labels: {{- include "driftkv.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ .Release.Namespace }}-{{ $name }}-volumes}
subjects:
- {{ toJson $subject }}
{{- end }}
{{- range include "driftkv.namespaces" . | fromJsonArray }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $.Release.Namespace }}-{{ $name }}
  namespace: {{ . | quote }}
  labels: {{- include "driftkv.labels" $ | nindent 4 }}
rules:
{{ include "driftkv.rules" $ }}
{{ include "driftkv.explanations" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $.Release.Namespace }}-{{ $name }}
  namespace: {{ . | quote }}
  labels: {{- include "driftkv.labels" $ | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $.Release.Namespace }}-{{ $name }}}
subjects:
- {{ toJson $subject }}
{{- end }}
