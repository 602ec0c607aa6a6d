# refused: evictAbove
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  buckets: [{name: pages, evictAbove: {}}]
