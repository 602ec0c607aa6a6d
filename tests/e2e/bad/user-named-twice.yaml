# refused: security.users has a name twice
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {users: [{name: shop}, {name: shop}]}
