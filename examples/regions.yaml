# Two regions that share the bucket `carts` and the Redis database 0. Each is a cluster of its own.
#   driftkv up -f examples/regions.yaml --region-delay 80ms
#   driftkv put -b carts ada tea --wait-for us --data .driftkv/eu
#   driftkv get -b carts ada --data .driftkv/us
#   driftkv region status --data .driftkv/eu
# Redis clients reach eu on port 7405, and us on 7505.
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: eu
spec:
  replicas: 3
  region: eu
  regions:
  - name: us
    address: 127.0.0.1:7500     # `up` fills this in for the regions of the same file
  buckets:                      # all other buckets stay in their region
  - {name: carts, regions: [us]}
  - {name: redis, regions: [us]}
  redis:
    errorCodes: true
    databases:
    # Counters add up across regions, but conditions and scripts see only their own. PerRegion accepts that.
    - {number: 0, bucket: redis, allow: [Counters, Conditions, Scripts, ManyKeys, PerRegion]}
    # Each region could grant the same lock or pop the same job, so locks and queues belong in a database that is not shared.
    - {number: 1, bucket: locks, allow: [Conditions, Scripts]}
  allowFaults: true             # lets `driftkv chaos` slow down or cut the link; leave it off where data matters
---
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: us
spec:
  replicas: 3
  region: us
  regions:
  - name: eu
    address: 127.0.0.1:7400
  buckets:
  - {name: carts, regions: [eu]}
  - {name: redis, regions: [eu]}
  redis:
    errorCodes: true
    databases:
    - {number: 0, bucket: redis, allow: [Counters, Conditions, Scripts, ManyKeys, PerRegion]}
    - {number: 1, bucket: locks, allow: [Conditions, Scripts]}
  allowFaults: true
