# refused: maxBytes
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {users: [{name: shop, write: [carts], maxBytes: 1 GB}]}
