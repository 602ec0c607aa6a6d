# refused: must have at most 4 items
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  region: eu
  regions:
  - {name: r0, address: 'r0:7400'}
  - {name: r1, address: 'r1:7400'}
  - {name: r2, address: 'r2:7400'}
  - {name: r3, address: 'r3:7400'}
  - {name: r4, address: 'r4:7400'}
  buckets: [{name: carts, regions: [r0, r1, r2, r3, r4]}]
