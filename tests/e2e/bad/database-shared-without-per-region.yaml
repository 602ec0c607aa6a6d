# refused: needs PerRegion besides Counters, Conditions or Scripts
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  region: eu
  regions: [{name: us, address: 'kv.example.com:7400'}]
  buckets: [{name: limits, regions: [us]}]
  redis: {databases: [{number: 0, bucket: limits, allow: [Counters]}]}
