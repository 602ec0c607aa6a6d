# refused: Unsupported value: "Service"
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  omit: [Service]
