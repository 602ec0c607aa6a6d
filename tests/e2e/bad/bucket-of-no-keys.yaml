# refused: spec.buckets[0].maxKeys
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  buckets: [{name: carts, maxKeys: 0}]
