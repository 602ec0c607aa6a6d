# A cluster whose objects are adapted by templates (docs/templates.md).
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  security: {mode: Required}
  omit: [ServiceMonitor]
  templates:
    metadata:
      labels: {team: payments}
    pod:
      spec:
        topologySpreadConstraints:        # spreading over machines is required, not only preferred
        - {topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}
        containers:
        - name: node
          env: [{name: DRIFTKV_LOG_LEVEL, value: debug}]
          readinessProbe: {periodSeconds: 5, initialDelaySeconds: 0}
        - name: agent                     # a sidecar
          image: registry.example/agent:1
          resources: {limits: {cpu: 1, memory: 0.5Gi}}
          volumeMounts: [{name: scratch, mountPath: /scratch, readOnly: false}]
        volumes:
        - {name: scratch, emptyDir: {sizeLimit: 1024Mi}}
    claim:
      metadata:
        labels: {backup: daily}
    service:
      spec: {type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8]}
    serviceAccount:
      metadata:
        annotations: {iam.example/role: driftkv}
    networkPolicy:
      spec:
        ingress:                          # who may reach the client port
        - ports: [{port: 7400}]
          from: [{podSelector: {matchLabels: {app: shop}}}, {ipBlock: {cidr: 10.0.0.0/8}}]
    podDisruptionBudget:
      spec: {minAvailable: 2}
