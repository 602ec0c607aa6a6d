# The image of the operator. Nodes use it too, unless their KVCluster names another one.
image:
  repository: driftkv
  # Empty means the appVersion of the chart.
  tag: ""
  pullPolicy: IfNotPresent
# The Secrets for pulling it, such as [{name: registry}]. For nodes, set spec.pods.imagePullSecrets
# of the KVCluster.
imagePullSecrets: []

# The number of operators. One of them acts, and the others stand by.
replicas: 2

watch:
  # cluster: the operator watches all namespaces, with a ClusterRole.
  # namespaces: it watches only the namespaces listed below, with a Role in each and no ClusterRole.
  scope: cluster
  # Only for the scope `namespaces`. Empty means the namespace of the release.
  namespaces: []

crds:
  # Install and upgrade the CustomResourceDefinition with the release. If this is off, apply
  # the files in crds/ yourself before each install and upgrade.
  enabled: true
  # Keep the CRD, and with it every KVCluster, when the release is uninstalled.
  keep: true

chaos:
  # Let the annotations of chaos.driftkv.io inject faults into a KVCluster. The namespace and
  # the KVCluster must allow it too (docs/operator.md, Experiments).
  enabled: false
  # Let only these users and groups set or change that annotation. Anyone who may change the
  # KVCluster can still remove it.
  admissionPolicy:
    enabled: false
    users: []
    groups: []

# Have kubectl print a warning when a KVCluster is created without spec.security. It is a
# ValidatingAdmissionPolicy, which is left out with the CRD if crds.enabled is off.
warnOfOpenClusters: true

# The same for a change that drops a user or its newest token, or takes something from a Redis database,
# as an older manifest does.
warnOfRevocations: true

# Let the roles view, edit and admin of Kubernetes cover KVClusters and KVBackups. This needs crds.enabled too.
aggregateRoles: true

# Let the operator copy the spec of a backup to its VolumeSnapshotContents, which can outlive their namespace.
# It may then change every such content of this Kubernetes. This needs watch.scope=cluster.
annotateSnapshotContents: true

# Let the operator move a KVCluster to another StorageClass when a person asks for it (docs/scaling.md).
# It may then delete claims, and change every PersistentVolume of this Kubernetes.
replaceVolumes: false

# Turn this on for OpenShift. Pods then get the user and group that OpenShift chooses for their
# namespace. Otherwise they run as user and group 65532, which OpenShift refuses.
openshift: false

log:
  # error, warn, info, debug, trace, or a filter such as driftkv_operator=debug
  level: info
  # text or json
  format: json

tracing:
  # Where the operator sends its traces: http://HOST:PORT of an OpenTelemetry collector that takes
  # OTLP over gRPC. Empty means nowhere. For nodes, set spec.tracing of the KVCluster.
  otlpEndpoint: ""

resources:
  requests: {cpu: 20m, memory: 64Mi}
  limits: {memory: 256Mi}

# For Prometheus and Grafana. serviceMonitor and rules need the CRDs of the Prometheus operator.
monitoring:
  # Lets Prometheus scrape the operator. Where the CRD is installed, each cluster gets a
  # ServiceMonitor of its own, even if this one is off.
  serviceMonitor:
    enabled: false
    interval: 30s
    # The labels by which your Prometheus selects ServiceMonitors. Those of the clusters get them too.
    # kube-prometheus-stack selects `release: NAME`, the name of its own release.
    labels: {}
  # The alerts of files/alerts.yaml.
  rules:
    enabled: false
    # The labels by which your Prometheus selects rules.
    labels: {}
    # The beginning of each `runbook_url`: the address where you keep the docs of this version.
    runbooks: docs
  # The dashboard, in a ConfigMap that Grafana's sidecar finds by this label. Without the sidecar,
  # import files/dashboard.json by hand.
  dashboard:
    enabled: false
    labels: {grafana_dashboard: "1"}

# `helm test` creates a cluster of three nodes and deletes it again, with its volumes.
test:
  # The time limit from the start of the test to its last read.
  timeout: 180s
  storage:
    size: 64Mi
    # Empty means the default StorageClass.
    className: ""
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 128Mi}

# The objects of the release are named RELEASE-nameOverride, or fullnameOverride, if one is set.
nameOverride: ""
fullnameOverride: ""
# More labels for the operator's objects and pods.
commonLabels: {}
serviceAccount:
  annotations: {}
# Lets connections reach the operator only on port 8080, which has its metrics.
networkPolicy:
  enabled: false
  # Who may connect, as in a NetworkPolicy. Empty means everybody.
  from: []

# The values below apply to the pods of the operator. For nodes, set spec.pods of the KVCluster.
podAnnotations: {}
# Empty means the default PriorityClass. `system-cluster-critical` keeps the operator running when a
# machine is full. Some providers (GKE) allow it only where a ResourceQuota of the namespace does.
priorityClassName: ""
nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
podLabels: {}
# These are merged into the defaults of the pod and the container, which meet the level `restricted`.
podSecurityContext: {}
securityContext: {}
# More flags and environment variables for driftkv-operator.
extraArgs: []
extraEnv: []
