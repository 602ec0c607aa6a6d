apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "driftkv.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "driftkv.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  # Never one more than asked for: where each has a machine of its own, there may be no place for it.
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels: {{- include "driftkv.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (dict) (.Values.podLabels | default dict) (include "driftkv.podLabels" . | fromYaml) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "driftkv.name" . }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- $pod := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") }}
      {{- if not .Values.openshift }}
      {{- $pod = merge $pod (dict "runAsUser" 65532 "runAsGroup" 65532) }}
      {{- end }}
      securityContext: {{- mergeOverwrite $pod (.Values.podSecurityContext | default dict) | toYaml | nindent 8 }}
      containers:
      - name: operator
        image: {{ include "driftkv.image" . | quote }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command: [/usr/local/bin/driftkv-operator]
        {{- with .Values.extraArgs }}
        args: {{- toYaml . | nindent 8 }}
        {{- end }}
        env:
        - {name: DRIFTKV_OPERATOR_IMAGE, value: {{ include "driftkv.image" . | quote }}}
        {{- with include "driftkv.namespaces" . | fromJsonArray }}
        - {name: DRIFTKV_OPERATOR_NAMESPACES, value: {{ join "," . | quote }}}
        {{- end }}
        - {name: DRIFTKV_OPERATOR_ALLOW_CHAOS, value: {{ .Values.chaos.enabled | quote }}}
        - {name: DRIFTKV_OPERATOR_LOG_LEVEL, value: {{ .Values.log.level | quote }}}
        - {name: DRIFTKV_OPERATOR_LOG_FORMAT, value: {{ .Values.log.format | quote }}}
        - {name: DRIFTKV_OPERATOR_LEASE_NAME, value: {{ include "driftkv.name" . }}}
        - {name: DRIFTKV_OPERATOR_LEASE_NAMESPACE, value: {{ .Release.Namespace | quote }}}
        - {name: DRIFTKV_OPERATOR_FIXED_USER, value: {{ not .Values.openshift | quote }}}
        {{- $labels := list }}
        {{- range $key, $value := .Values.monitoring.serviceMonitor.labels }}
        {{- $labels = append $labels (printf "%s=%s" $key $value) }}
        {{- end }}
        {{- with $labels }}
        - {name: DRIFTKV_OPERATOR_MONITOR_LABELS, value: {{ join "," . | quote }}}
        {{- end }}
        {{- with .Values.tracing.otlpEndpoint }}
        - {name: OTEL_EXPORTER_OTLP_ENDPOINT, value: {{ . | quote }}}
        {{- end }}
        - name: DRIFTKV_OPERATOR_IDENTITY
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        {{- with .Values.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - {name: http, containerPort: 8080}
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 2
          timeoutSeconds: 2
        resources: {{- toYaml .Values.resources | nindent 10 }}
        {{- $container := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
        securityContext: {{- mergeOverwrite $container (.Values.securityContext | default dict) | toYaml | nindent 10 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . | quote }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- else }}
      # Apart from each other where that is possible.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "driftkv.selector" . | nindent 18 }}
      {{- end }}
