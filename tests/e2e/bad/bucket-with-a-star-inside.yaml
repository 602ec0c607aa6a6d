# refused: a bucket may have * only at its end
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  security: {users: [{name: shop, write: ["orders-*-old"]}]}
