# refused: gone must be the cluster id of the region
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  region: eu
  regions: [{name: us, address: 'kv.example.com:7400', gone: the-cluster-in-the-united-states}]
