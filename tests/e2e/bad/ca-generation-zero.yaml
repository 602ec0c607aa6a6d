# refused: spec.security.caGeneration
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {caGeneration: 0}
