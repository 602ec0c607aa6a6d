# refused: a cluster with a leader cannot share buckets
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  mode: Leader
  region: eu
  regions: [{name: us, address: 'kv.example.com:7400'}]
