# refused: less than or equal to 255
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  redis: {databases: [{number: 256, bucket: sessions, allow: []}]}
