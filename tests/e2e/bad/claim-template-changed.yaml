# refused: templates.claim cannot change
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  templates: {claim: {spec: {accessModes: [ReadWriteOncePod]}}}
