# refused: the bucket of a database must have at most limits.keyBytesMax bytes
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  limits: {keyBytesMax: 4}
  redis: {databases: [{number: 0, bucket: höhe, allow: []}]}
