# refused: spec.buckets
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  mode: Leader
  buckets: [{name: pages, evictAbove: {keys: 5}}]
