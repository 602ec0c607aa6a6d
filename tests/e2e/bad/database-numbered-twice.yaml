# refused: spec.redis.databases[1]: Duplicate value
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: bad
spec:
  replicas: 3
  redis: {databases: [{number: 0, bucket: a, allow: []}, {number: 0, bucket: b, allow: []}]}
