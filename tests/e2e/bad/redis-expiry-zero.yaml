# refused: spec.redis.databases[0].defaultExpiry
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  redis: {databases: [{number: 0, bucket: r, allow: [], defaultExpiry: 0s}]}
