# refused: Duplicate value
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  region: eu
  regions: [{name: us, address: 'a:1'}, {name: us, address: 'b:1'}]
