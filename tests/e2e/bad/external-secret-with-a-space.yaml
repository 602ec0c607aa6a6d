# refused: security.externalSecret must be the name of a Secret
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {externalSecret: kv public}
