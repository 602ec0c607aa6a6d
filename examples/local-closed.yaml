# A secured cluster of three nodes: callers need TLS and a token.
#   driftkv up -f examples/local-closed.yaml
#   driftkv put ada bread -b carts --credentials .driftkv/users/shop
# `up` follows changes under `security` while it runs. docs/security.md explains them.
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  security:
    mode: Required
    users:
    - name: shop
      write: [carts, "orders-*"]
      read: [catalog]
      tokens: [1]           # add 2 to rotate the token, and remove 1 to revoke the old one
    - name: reports
      read: ["*"]
    caGeneration: 1         # raise it to replace the CA
