# refused: the name of a region must have only a-z and 0-9
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  region: EU
