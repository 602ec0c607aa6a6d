# refused: spec.defaultTtl
# refused: must be a duration of at least 1s
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  defaultTtl: "3600"
