# A cluster of three nodes on Kubernetes. Install the operator first (docs/install.md). Then run:
#   kubectl apply -f examples/kvcluster.yaml
#   kubectl wait --for=condition=Ready kvcluster/demo --timeout=2m
# An application mounts the Secret demo-user-app, as in examples/kubernetes/application.yaml.
# Only `replicas` is required. examples/local.yaml explains more fields.
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo                # the pods are demo-0, demo-1 and demo-2
spec:
  replicas: 3               # the number of nodes, which `kubectl scale` changes
  replicationFactor: 3      # copies of each key; with three zones, each zone has one
  readQuorum: 2
  writeQuorum: 2
  security:                 # TLS, and users with rights to buckets (docs/security.md)
    mode: Required
    users:
    - name: app             # gets the Secret demo-user-app, with address, CA and token
      write: ["*"]          # names of buckets, or beginnings such as "orders-*"
  storage:
    size: 1Gi               # of each node's volume, which stays when the KVCluster is deleted
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
