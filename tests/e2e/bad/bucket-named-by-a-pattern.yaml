# refused: the name of a bucket must be a whole name
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  buckets: [{name: "orders-*", defaultTtl: 1h}]
