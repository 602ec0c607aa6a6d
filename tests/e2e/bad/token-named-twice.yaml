# refused: the tokens of a user have a number twice
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {users: [{name: shop, tokens: [1, 1]}]}
