# refused: spec.limits.namesMax
# refused: 250000
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  limits: {namesMax: 250001}
