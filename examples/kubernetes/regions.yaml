# The European one of two regions that share the buckets `carts` and `sessions` (docs/operator.md#regions).
# The American manifest is the same, with eu and us swapped. When both are Ready, exchange their Secrets:
#
#   kubectl driftkv region secret us --context eu | kubectl apply --context us -f -
#   kubectl driftkv region secret eu --context us | kubectl apply --context eu -f -
#   kubectl wait kvcluster/demo --for=condition=Shared --context eu --timeout=10m
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo
spec:
  replicas: 3
  security: {mode: Required}
  region: eu
  regions:
  - {name: us, address: "kv.us.example.com:7400", secret: demo-from-us}
  buckets:                                # all other buckets stay here
  - {name: carts, regions: [us]}
  - {name: sessions, regions: [us]}
  redis:
    errorCodes: true
    databases:
    - {number: 0, bucket: sessions, allow: [Counters, Conditions, Scripts, ManyKeys, PerRegion]}
    - {number: 1, bucket: locks, allow: [Conditions, Scripts]}    # locks and queues work in one region only
---
# kv.eu.example.com leads here, and only America may call. The Service `demo` stays inside Kubernetes, because it also
# has the Redis port, which the other region does not need.
apiVersion: v1
kind: Service
metadata:
  name: demo-regions
spec:
  type: LoadBalancer
  loadBalancerSourceRanges: [203.0.113.0/24]
  selector: {app.kubernetes.io/name: driftkv, driftkv.io/cluster: demo}
  ports:
  - {name: client, port: 7400}
