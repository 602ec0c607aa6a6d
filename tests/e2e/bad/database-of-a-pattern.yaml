# refused: the bucket of a database must be a whole name
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  redis: {databases: [{number: 0, bucket: "orders-*", allow: []}]}
