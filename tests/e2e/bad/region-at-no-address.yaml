# refused: the address of a region must be HOST:PORT
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  region: eu
  regions: [{name: us, address: '[fd00]:7400'}]
