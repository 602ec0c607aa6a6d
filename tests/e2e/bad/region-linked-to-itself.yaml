# refused: regions has the name of this region
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  region: us
  regions: [{name: us, address: 'kv.example.com:7400'}]
