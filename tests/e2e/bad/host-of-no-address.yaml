# refused: security.names must be host names
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {names: [10.0.0.256]}
