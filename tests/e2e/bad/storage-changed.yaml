# refused: volumes cannot shrink
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  storage: {size: 512Mi}
