# refused: spec.security.users[0].tokens
# refused: at most 4
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {users: [{name: shop, tokens: [1, 2, 3, 4, 5]}]}
