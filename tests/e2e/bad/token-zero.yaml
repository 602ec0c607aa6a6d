# refused: spec.security.users[0].tokens[0]
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {users: [{name: shop, tokens: [0]}]}
