# The pod template that release 0.1.0 made for the cluster of golden.yaml. Never write it anew.
metadata:
  labels:
    app.kubernetes.io/instance: demo
    app.kubernetes.io/managed-by: driftkv-operator
    app.kubernetes.io/name: driftkv
    driftkv.io/cluster: demo
spec:
  automountServiceAccountToken: false
  containers:
  - command:
    - /usr/local/bin/driftkv-node
    env:
    - name: DRIFTKV_NAME
      valueFrom:
        fieldRef:
          fieldPath: metadata.name
    - name: DRIFTKV_CONFIG
      value: /etc/driftkv/node.yaml
    - name: DRIFTKV_DATA
      value: /var/lib/driftkv/data
    - name: DRIFTKV_ADMIN_TOKEN_FILE
      value: /etc/driftkv-admin/accepted
    - name: DRIFTKV_ADVERTISE_CLIENT
      value: $(DRIFTKV_NAME).demo-nodes.db.svc:7400
    - name: DRIFTKV_ADVERTISE_PEER
      value: $(DRIFTKV_NAME).demo-nodes.db.svc:7401
    - name: DRIFTKV_ADVERTISE_ADMIN
      value: $(DRIFTKV_NAME).demo-nodes.db.svc:7402
    image: driftkv:1
    imagePullPolicy: IfNotPresent
    lifecycle:
      preStop:
        sleep:
          seconds: 5
    livenessProbe:
      failureThreshold: 6
      grpc:
        port: 7402
        service: ""
      periodSeconds: 10
      timeoutSeconds: 5
    name: node
    ports:
    - containerPort: 7400
      name: client
      protocol: TCP
    - containerPort: 7401
      name: peer
      protocol: TCP
    - containerPort: 7402
      name: admin
      protocol: TCP
    - containerPort: 7403
      name: metrics
      protocol: TCP
    readinessProbe:
      failureThreshold: 3
      grpc:
        port: 7400
        service: driftkv.v1.Kv
      periodSeconds: 2
      timeoutSeconds: 2
    resources:
      requests:
        cpu: 100m
    securityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop:
        - ALL
      readOnlyRootFilesystem: true
      runAsNonRoot: true
    startupProbe:
      failureThreshold: 600
      grpc:
        port: 7402
        service: ""
      periodSeconds: 1
      timeoutSeconds: 5
    volumeMounts:
    - mountPath: /etc/driftkv
      name: config
      readOnly: true
    - mountPath: /etc/driftkv-admin
      name: admin-token
      readOnly: true
    - mountPath: /var/lib/driftkv
      name: data
  enableServiceLinks: false
  securityContext:
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccountName: demo
  terminationGracePeriodSeconds: 30
  topologySpreadConstraints:
  - labelSelector:
      matchLabels:
        app.kubernetes.io/name: driftkv
        driftkv.io/cluster: demo
    maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
  - labelSelector:
      matchLabels:
        app.kubernetes.io/name: driftkv
        driftkv.io/cluster: demo
    maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
  volumes:
  - configMap:
      name: demo-config-f295403b
    name: config
  - name: admin-token
    secret:
      defaultMode: 256
      items:
      - key: accepted
        path: accepted
      optional: false
      secretName: demo-admin
