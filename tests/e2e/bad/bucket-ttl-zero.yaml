# refused: the defaultTtl of a bucket must be never, or a duration
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  buckets: [{name: carts, defaultTtl: 0s}]
