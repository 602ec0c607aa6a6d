# refused: spec.security.mode
# refused: Unsupported value
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {mode: Strict}
