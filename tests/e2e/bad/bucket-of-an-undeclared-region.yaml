# refused: each region of a bucket must be another region that spec.regions declares
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  region: eu
  regions: [{name: us, address: 'kv.example.com:7400'}]
  buckets: [{name: carts, regions: [asia]}]
