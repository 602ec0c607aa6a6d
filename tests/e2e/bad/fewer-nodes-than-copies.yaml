# refused: replicationFactor must be at most replicas, because each copy of a key needs a node of its own
# refused: {replicas: 2, replicationFactor: 2, readQuorum: 2, writeQuorum: 2}
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 2
