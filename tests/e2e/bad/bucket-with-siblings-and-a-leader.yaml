# refused: a bucket can only have a defaultTtl and quotas if mode is Leader
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  mode: Leader
  buckets: [{name: carts, conflicts: Siblings}]
