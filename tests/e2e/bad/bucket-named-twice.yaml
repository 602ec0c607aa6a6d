# refused: spec.buckets[1]: Duplicate value
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  buckets: [{name: carts}, {name: carts}]
