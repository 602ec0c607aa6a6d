# refused: httpHosts must be host names
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  httpHosts: ["kv.example.com:7400"]
