# refused: the tokens of a region have a number twice
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  region: eu
  regions: [{name: us, address: 'kv.example.com:7400', tokens: [2, 2]}]
