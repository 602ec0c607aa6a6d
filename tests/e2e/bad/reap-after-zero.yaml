# refused: spec.reapAfter
# refused: must be a duration above zero
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  reapAfter: 0s
