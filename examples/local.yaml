# A cluster of five nodes.
#   driftkv up -f examples/local.yaml       runs it as processes on this machine
#   kubectl apply -f examples/local.yaml    runs it on Kubernetes, where the operator is installed
# Only `replicas` is required. The other values are the defaults, unless a comment says otherwise.
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata:
  name: demo                # the nodes are demo-0 to demo-4
spec:
  replicas: 5               # the number of nodes
  # mode: Leader            # one node orders all writes; then replicationFactor must be 5, too

  # N, R and W. Each key has copies on three nodes. A put waits until two of them have it on disk,
  # and a get waits until two have answered. Because R + W > N, a get sees the newest acknowledged
  # put, unless fallbacks took part. Try 1 and 1, and measure how stale reads become.
  replicationFactor: 3      # fixed for the life of the cluster
  readQuorum: 2
  writeQuorum: 2
  sloppy: true              # fallbacks count while owners are away: available, but maybe stale
  # getsAskAll: true        # a get asks all three owners at once, and not only two

  # The ring is divided into this many partitions, and each belongs to three nodes. The number is a
  # power of two and fixed for the life of the cluster.
  partitions: 256

  # Nodes are put into these zones in turn, and the copies of a key into different zones. The field
  # is left out here, because one of three zones would have only one of the five nodes, and that
  # node would hold every key. Without zones, every node holds three fifths of the keys. On
  # Kubernetes the zones of its machines count instead.
  # zones: [a, b, c]

  # defaultTtl: 7d          # values expire after this time, unless their put says otherwise
  # reapAfter: 2m           # deleted and expired keys are removed after this time
  # buckets: [{name: sessions, conflicts: LastWriteWins}]   # examples/buckets.yaml explains them

  # Not the default. It serves Redis clients, on port 7405 of this machine or 6379 of the Service.
  # These four kinds of commands are not always exact, so allow only those that you need.
  redis:
    errorCodes: true
    databases:
    - {number: 0, bucket: redis, allow: [Counters, Conditions, Scripts, ManyKeys]}

  # Not the default. It lets `driftkv chaos` inject faults. Leave it off where data matters.
  allowFaults: true

  storage:
    size: 10Gi              # of each node's volume, on Kubernetes only

  limits:
    keyBytesMax: 1024       # the longest key, and the longest name of a bucket
    valueBytesMax: 1048576  # the longest value (1 MiB)
    siblingsMax: 100        # concurrent values of one key; times valueBytesMax at most 1 GiB
    # namesMax: 250000      # names in one map, or members of a Redis key
    # stateBytesMax: 50331648   # the size of one map or Redis key (48 MiB)
    hintBytesMax: 268435456 # how much a node keeps for each node that is away (256 MiB)
    # diskBytesReserved: 1073741824   # puts need this much free space; by default it suits the volume
