# refused: redis.databases has a bucket twice
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  redis: {databases: [{number: 0, bucket: a, allow: []}, {number: 1, bucket: a, allow: []}]}
