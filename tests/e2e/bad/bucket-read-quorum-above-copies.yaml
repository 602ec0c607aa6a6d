# refused: the readQuorum of a bucket must be at most replicationFactor
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  buckets: [{name: carts, readQuorum: 4}]
