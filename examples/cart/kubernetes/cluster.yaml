# The shop's secured cluster. The operator writes the Secret demo-user-shop for its user.
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  security:
    mode: Required
    users:
    - {name: shop, write: [carts]}
  storage:
    size: 1Gi
