# refused: needs a name of its own
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  regions: [{name: us, address: 'kv.example.com:7400'}]
