# refused: Unsupported value: "Lists"
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  redis: {databases: [{number: 0, bucket: sessions, allow: [Lists]}]}
