# refused: image must be a reference such as registry.example/driftkv:1.2.3, without spaces
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  image: "driftkv :0.1.0"
