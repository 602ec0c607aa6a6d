# A cluster whose buckets have settings of their own (docs/values.md).
#   driftkv up -f examples/buckets.yaml       runs it as processes on this machine
#   kubectl apply -f examples/buckets.yaml    runs it on Kubernetes, where the operator is installed
# Then try:
#   driftkv put -b sessions anna one; driftkv put -b sessions anna two; driftkv get -b sessions anna
#   driftkv counter add -b rates anna
#   driftkv map add -b carts anna apples 2
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  defaultTtl: 30d               # for the buckets that have none
  buckets:                      # other buckets, such as carts, need no declaration
  - name: sessions
    conflicts: LastWriteWins    # a put replaces the value, and needs no context
    defaultTtl: 1h
    maxBytes: 1Gi               # puts that would exceed it are refused (docs/limits.md)
  - name: rates
    defaultTtl: 1m              # a counter begins again a minute after its first increment
  - name: orders
    defaultTtl: never
    writeQuorum: 3              # a put waits for three copies
  limits:
    namesMax: 200               # in one map
