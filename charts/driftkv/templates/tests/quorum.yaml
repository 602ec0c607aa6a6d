{{- /* `helm test`: a secured KVCluster of three nodes is made, written to and read from through quorums, and deleted with its data. */ -}}
{{- $namespace := include "driftkv.testNamespace" . }}
{{- $cluster := include "driftkv.testCluster" . }}
{{- $name := printf "%s-test" (include "driftkv.name" . | trunc 58 | trimSuffix "-") }}
{{- $rights := printf "%s-selftest" (include "driftkv.name" . | trunc 54 | trimSuffix "-") }}
# Only the pod is a hook: `helm test --logs` prints the log of a pod for each hook, whatever its kind.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $rights }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "driftkv.testLabels" . | nindent 4 }}
---
# A name cannot limit `create`; everything else is limited to the one cluster that the test makes.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $rights }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "driftkv.testLabels" . | nindent 4 }}
rules:
- apiGroups: [driftkv.io]
  resources: [kvclusters]
  verbs: [create]
- apiGroups: [driftkv.io]
  resources: [kvclusters]
  resourceNames: [{{ $cluster }}]
  verbs: [get, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [list]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [{{ $cluster }}-user-app]
  verbs: [get]
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  resourceNames: [data-{{ $cluster }}-0, data-{{ $cluster }}-1, data-{{ $cluster }}-2]
  verbs: [get, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $rights }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "driftkv.testLabels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $rights }}}
subjects:
- {kind: ServiceAccount, name: {{ $rights }}, namespace: {{ .Release.Namespace | quote }}}
---
# It stays until the next test, so that `helm test --logs` and a person can read what it said. They look for it in the
# namespace of the release.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "driftkv.testLabels" . | nindent 4 }}
  annotations: {"helm.sh/hook": test, "helm.sh/hook-delete-policy": before-hook-creation}
spec:
  restartPolicy: Never
  serviceAccountName: {{ $rights }}
  # Cleaning up takes as long as pods take to end.
  terminationGracePeriodSeconds: 120
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 2 }}
  {{- end }}
  securityContext:
    runAsNonRoot: true
    {{- if not .Values.openshift }}
    runAsUser: 65532
    runAsGroup: 65532
    {{- end }}
    seccompProfile: {type: RuntimeDefault}
  containers:
  - name: quorum
    image: {{ include "driftkv.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    command: [/usr/local/bin/driftkv-operator]
    args:
    - selftest
    - --namespace={{ $namespace }}
    - --name={{ $cluster }}
    - --timeout={{ .Values.test.timeout }}
    - --storage-size={{ .Values.test.storage.size }}
    {{- with .Values.test.storage.className }}
    - {{ printf "--storage-class=%s" . | quote }}
    {{- end }}
    {{- if or .Values.imagePullSecrets .Values.tolerations }}
    # Nodes that use this image on these machines need the same.
    - {{ dict "imagePullSecrets" .Values.imagePullSecrets "tolerations" .Values.tolerations | toJson | printf "--pods=%s" | quote }}
    {{- end }}
    resources: {{- toYaml .Values.test.resources | nindent 6 }}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
  {{- with .Values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations: {{- toYaml . | nindent 2 }}
  {{- end }}
