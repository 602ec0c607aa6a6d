# refused: restoreFrom can only be set when a KVCluster is created
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  restoreFrom: monday
