# Sessions beside a cache that never fills up (docs/cache.md).
#   driftkv up -f examples/cache.yaml       runs it as processes on this machine
#   kubectl apply -f examples/cache.yaml    runs it on Kubernetes, where the operator is installed
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  buckets:
  - name: pages
    evictAbove: {keys: 100000, bytes: 200Mi}    # above either size, the oldest keys go
  redis:
    errorCodes: true
    databases:
    - {number: 0, bucket: pages, allow: [Conditions, Counters, ManyKeys]}
    - {number: 1, bucket: sessions, allow: [Conditions], defaultExpiry: 14d}
