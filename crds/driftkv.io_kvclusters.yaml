# `make fix` writes this file. Change operator/src/spec.rs instead.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: kvclusters.driftkv.io
spec:
  group: driftkv.io
  names:
    kind: KVCluster
    plural: kvclusters
    shortNames:
    - kvc
    singular: kvcluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - description: Whether the cluster serves requests with the quorums of its spec.
      jsonPath: .status.conditions[?(@.type=="Available")].status
      name: Available
      type: string
    - description: The number of nodes that take requests.
      jsonPath: .status.readyReplicas
      name: Ready
      type: integer
    - description: The number of nodes that run the current spec.
      jsonPath: .status.updatedReplicas
      name: Updated
      type: integer
    - jsonPath: .spec.replicas
      name: Replicas
      type: integer
    - jsonPath: .status.layoutVersion
      name: Layout
      type: integer
    - description: The reason of the condition Ready.
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Why
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A cluster of driftkv, a replicated key-value store in the style of Dynamo.
        properties:
          spec:
            description: |-
              What the cluster should be.
              Only `replicas` is required.
            properties:
              allowFaults:
                default: false
                description: |-
                  Whether experiments may inject faults into this cluster.
                  The default is false. Leave it off where data matters.
                type: boolean
              asleep:
                description: |-
                  Whether all pods are stopped. The volumes stay, and the cluster wakes with its data.
                  The default is false. `driftkv up` ignores it.
                type: boolean
              backups:
                description: |-
                  When backups are made, and how many stay.
                  By default there are only those that a person asks for.
                nullable: true
                properties:
                  keep:
                    default: 7
                    description: |-
                      How many good scheduled backups stay, from 1 to 1000. The default is 7.
                      Older ones are deleted with their snapshots. Backups that a person asked for are never deleted.
                    maximum: 1000
                    minimum: 1
                    type: integer
                  schedule:
                    description: |-
                      When a backup is due, in the five fields of cron, such as `30 2 * * *` or `@daily`.
                      The first backup is made at once.
                    maxLength: 200
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        backups.schedule must have the five fields of cron, such as '30 2 * * *', or be
                        a word such as @daily
                      rule: self.matches('^(@[a-z]+|[^ ]+( +[^ ]+){4})$')
                  timeZone:
                    description: The time zone of the schedule, such as `Europe/Berlin`. The default is UTC.
                    maxLength: 64
                    minLength: 1
                    nullable: true
                    type: string
                required:
                - schedule
                type: object
              buckets:
                description: |-
                  The buckets that have settings of their own, at most 256. Other buckets need no declaration.
                  A change replaces the pods one by one, and leaves the stored data as it is.
                items:
                  description: |-
                    The settings of one bucket.
                    A request comes first, then its bucket, then the cluster.
                  properties:
                    conflicts:
                      description: What becomes of concurrent puts to one key. The default is `Siblings`.
                      enum:
                      - Siblings
                      - LastWriteWins
                      - null
                      type: string
                    defaultTtl:
                      description: |-
                        How long a value, a field or a counter lives if its write does not say, such as 90s, 1h30m or 7d.
                        With `never`, they do not expire although the cluster has a `defaultTtl`.
                      maxLength: 24
                      minLength: 1
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: >-
                          the defaultTtl of a bucket must be never, or a duration of at least 1s, such as
                          90s, 1h30m or 7d
                        rule: >-
                          self.matches('^never$|^([0-9]{1,4}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,7}s)?$')
                      - message: >-
                          the defaultTtl of a bucket must be never, or a duration of at least 1s, such as
                          90s, 1h30m or 7d
                        rule: self.matches('^never$|[1-9]')
                    evictAbove:
                      description: |-
                        Makes it a cache. Above this size, the Redis keys that were created first are deleted, also those without an expiry.
                        A change replaces no pod. Its first use ends the way back to release 0.4.0.
                      nullable: true
                      properties:
                        bytes:
                          description: The same for the size of their records, such as 500Mi or 10G.
                          minimum: 1
                          nullable: true
                          pattern: ^[1-9]([0-9]{0,17}|[0-9]{0,5}([kMGT]|[KMGT]i))$
                          x-kubernetes-int-or-string: true
                        includeExisting:
                          description: >-
                            Allows eviction to begin although the bucket holds keys. It counts only for the
                            first target of a bucket.
                          nullable: true
                          type: boolean
                        keys:
                          description: How many keys it keeps. Deleted and expired ones count until they are reaped.
                          maximum: 1000000000000000
                          minimum: 1
                          nullable: true
                          type: integer
                      type: object
                      x-kubernetes-validations:
                      - message: evictAbove needs keys, bytes or both
                        rule: has(self.keys) || has(self.bytes)
                    maxBytes:
                      description: >-
                        The same for the size of their records, such as 500Mi or 10G. Each key counts
                        once, however many copies it has.
                      minimum: 1
                      nullable: true
                      pattern: ^[1-9]([0-9]{0,17}|[0-9]{0,5}([kMGT]|[KMGT]i))$
                      x-kubernetes-int-or-string: true
                    maxKeys:
                      description: How many keys and maps it may hold. Without it, there is no limit.
                      maximum: 1000000000000000
                      minimum: 1
                      nullable: true
                      type: integer
                    name:
                      description: The whole name of the bucket, of at most 128 characters.
                      maxLength: 128
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: the name of a bucket must be a whole name, without spaces or any of * , ; =
                        rule: self.matches('^[^*,;=[:space:][:cntrl:]]+$')
                    readQuorum:
                      description: R for this bucket, at most `replicationFactor`.
                      maximum: 7
                      minimum: 1
                      nullable: true
                      type: integer
                    regions:
                      description: |-
                        The other regions with which it is shared, at most four. Each of them must list all the others.
                        A change replaces no pod. Sharing that has begun ends only when a region is given up.
                      items:
                        maxLength: 32
                        minLength: 1
                        type: string
                        x-kubernetes-validations:
                        - message: the name of a region must have only a-z and 0-9, with - only in between
                          rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                      maxItems: 4
                      type: array
                      x-kubernetes-list-type: set
                    writeQuorum:
                      description: W for this bucket, at most `replicationFactor`.
                      maximum: 7
                      minimum: 1
                      nullable: true
                      type: integer
                  required:
                  - name
                  type: object
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              defaultTtl:
                description: |-
                  How long a value lives if its put does not say, such as 90s, 1h30m or 7d.
                  By default values never expire. A change applies to later puts only.
                maxLength: 24
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: defaultTtl must be a duration of at least 1s, such as 90s, 1h30m or 7d
                  rule: self.matches('^([0-9]{1,4}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,7}s)?$')
                - message: defaultTtl must be a duration of at least 1s, such as 90s, 1h30m or 7d
                  rule: self.matches('[1-9]')
              getsAskAll:
                description: |-
                  Whether every get asks all N owners at once, as in the Dynamo paper.
                  By default most gets ask only R, which costs less.
                nullable: true
                type: boolean
              httpHosts:
                description: |-
                  More host names by which callers without a token may send HTTP requests, at most 32.
                  IP addresses, names without dots and the names of the Services always work.
                  A change replaces the pods one by one.
                items:
                  maxLength: 253
                  minLength: 1
                  type: string
                  x-kubernetes-validations:
                  - message: >-
                      httpHosts must be host names in small letters, such as kv.example.com, or IP
                      addresses
                    rule: >-
                      isIP(self) ||
                      self.matches('^([*][.])?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?[.])*[a-z]([-a-z0-9]{0,61}[a-z0-9])?$')
                maxItems: 32
                type: array
              image:
                description: |-
                  The container image of the nodes, such as registry.example/driftkv:1.2.3.
                  The default is the image that the operator was started with (`--image`).
                maxLength: 1024
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: image must be a reference such as registry.example/driftkv:1.2.3, without spaces
                  rule: self.matches('^[A-Za-z0-9[][^[:space:]]*$')
              limits:
                default:
                  hintBytesMax: 268435456
                  keyBytesMax: 1024
                  siblingsMax: 100
                  valueBytesMax: 1048576
                description: Limits on the sizes of keys, values and hints, and on the use of the disk.
                properties:
                  diskBytesReserved:
                    description: |-
                      The free space on its volume, in bytes, below which a node refuses puts.
                      Reads and deletes go on.
                      The default is a tenth of the volume, and at most 1 GiB.
                    maximum: 1125899906842624
                    minimum: 1
                    nullable: true
                    type: integer
                  hintBytesMax:
                    default: 268435456
                    description: |-
                      The most bytes of hints that one node keeps for another.
                      A hint is a write that waits until an unreachable node is back.
                      The limit never fails a put that has its quorum. The default is 268435456 (256 MiB).
                    maximum: 1125899906842624
                    minimum: 1
                    type: integer
                  keyBytesMax:
                    default: 1024
                    description: |-
                      The longest key and the longest bucket name, in bytes.
                      It is 1 to 30720. The default is 1024.
                    maximum: 30720
                    minimum: 1
                    type: integer
                  namesMax:
                    description: |-
                      The most names in one map, and the most members of a Redis key.
                      It is 1 to 250000. The default is 250000. With a leader, the default is 1000, and at most 10000 count.
                    maximum: 250000
                    minimum: 1
                    nullable: true
                    type: integer
                  siblingsMax:
                    default: 100
                    description: |-
                      The most concurrent values of one key.
                      A put that would add one more is refused.
                      This number times `valueBytesMax` must be at most 1 GiB. The default is 100.
                    maximum: 4294967295
                    minimum: 1
                    type: integer
                  stateBytesMax:
                    description: |-
                      The most bytes that one map or Redis key takes on a node, without a leader.
                      It is 1 to 50331648 (48 MiB), which is the default.
                    maximum: 50331648
                    minimum: 1
                    nullable: true
                    type: integer
                  valueBytesMax:
                    default: 1048576
                    description: |-
                      The longest value, in bytes.
                      It is 1 to 16777216 (16 MiB). The default is 1048576 (1 MiB).
                    maximum: 16777216
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - fieldPath: .siblingsMax
                  message: siblingsMax times valueBytesMax must be at most 1073741824 bytes (1 GiB)
                  rule: self.siblingsMax * self.valueBytesMax <= 1073741824
              mode:
                default: Leaderless
                description: |-
                  Who orders the writes.
                  `Leaderless`: any node takes a write, and concurrent writes become siblings.
                  `Leader`: one node, which a majority has chosen, takes all writes and decides their order.
                  It cannot change. The default is `Leaderless`.
                enum:
                - Leaderless
                - Leader
                type: string
                x-kubernetes-validations:
                - message: mode cannot change, because the data of both modes differ. Create a new cluster.
                  rule: self == oldSelf
              omit:
                description: "The objects that the operator should not make: NetworkPolicy, PodDisruptionBudget or ServiceMonitor."
                items:
                  description: An object that a cluster can do without.
                  enum:
                  - NetworkPolicy
                  - PodDisruptionBudget
                  - ServiceMonitor
                  type: string
                type: array
              partitions:
                default: 256
                description: |-
                  The number of partitions, which are the equal slices of the hash ring.
                  It is a power of two from 1 to 65536 and cannot change. The default is 256.
                maximum: 65536
                minimum: 1
                type: integer
                x-kubernetes-validations:
                - message: partitions must be a power of two from 1 to 65536
                  rule: >-
                    self in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024, 2048, 4096, 8192, 16384,
                    32768, 65536]
                - message: partitions cannot change, because every key would move
                  rule: self == oldSelf
              pods:
                description: |-
                  Where the pods of the nodes may run, their priority, and how their image is pulled.
                  A change replaces the pods one by one.
                properties:
                  imagePullSecrets:
                    description: The Secrets for pulling the image, from the namespace of the KVCluster.
                    items:
                      description: A Secret of type `kubernetes.io/dockerconfigjson`.
                      properties:
                        name:
                          description: The name of the Secret.
                          maxLength: 253
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: >-
                              pods.imagePullSecrets must name Secrets (a-z and 0-9, with - and . only in
                              between)
                            rule: >-
                              self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                      required:
                      - name
                      type: object
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  nodeSelector:
                    additionalProperties:
                      maxLength: 63
                      type: string
                    description: |-
                      The labels that a machine must have to run a node, such as `disktype: ssd`.
                      Put true, false and numbers in quotes.
                    maxProperties: 16
                    type: object
                    x-kubernetes-validations:
                    - message: pods.nodeSelector has a key that no label can have. Write NAME or DOMAIN/NAME.
                      rule: >-
                        self.all(key,
                        key.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-_.A-Za-z0-9]{0,61}[A-Za-z0-9])?$'))
                    - message: pods.nodeSelector has a key longer than 317 characters
                      rule: self.all(key, key.size() <= 317)
                    - message: >-
                        pods.nodeSelector has a value that no label can have. Use letters and digits,
                        with - _ . only in between.
                      rule: >-
                        self.all(key,
                        self[key].matches('^([A-Za-z0-9]([-_.A-Za-z0-9]*[A-Za-z0-9])?)?$'))
                  priorityClassName:
                    description: |-
                      The PriorityClass of the pods.
                      Where there is no room, Kubernetes evicts pods of lower priority first.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        pods.priorityClassName must be the name of a PriorityClass (a-z and 0-9, with -
                        and . only in between)
                      rule: >-
                        self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                  tolerations:
                    description: The taints that do not keep nodes away from a machine.
                    items:
                      description: One toleration, which says which taints do not keep nodes away.
                      properties:
                        effect:
                          description: |-
                            The effect of the taint.
                            Without it, taints of every effect are tolerated.
                          enum:
                          - NoSchedule
                          - PreferNoSchedule
                          - NoExecute
                          type: string
                        key:
                          description: |-
                            The key of the taint.
                            Without it, every taint is tolerated, and `operator` must be `Exists`.
                          maxLength: 317
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: the key of a toleration must be a taint key, written NAME or DOMAIN/NAME
                            rule: >-
                              self == '' ||
                              self.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-_.A-Za-z0-9]{0,61}[A-Za-z0-9])?$')
                        operator:
                          default: Equal
                          description: |-
                            How taints are matched.
                            `Equal` compares key and value, `Exists` only the key. The default is `Equal`.
                          enum:
                          - Equal
                          - Exists
                          type: string
                        tolerationSeconds:
                          description: |-
                            How many seconds a pod stays on its machine after the machine got the taint.
                            It needs `effect: NoExecute`. Without it, the pod stays for good.
                          format: int64
                          nullable: true
                          type: integer
                        value:
                          description: "The value of the taint, for `operator: Equal`."
                          maxLength: 63
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: >-
                              the value of a toleration must be a taint value (letters and digits, with - _ .
                              only in between)
                            rule: self.matches('^([A-Za-z0-9]([-_.A-Za-z0-9]*[A-Za-z0-9])?)?$')
                      type: object
                      x-kubernetes-validations:
                      - message: "a toleration without a key tolerates everything and needs `operator: Exists`"
                        rule: (has(self.key) && self.key != '') || self.operator == 'Exists'
                      - message: "a toleration with `operator: Exists` must not have a value"
                        rule: "!has(self.value) || self.value == '' || self.operator == 'Equal'"
                      - message: "tolerationSeconds needs `effect: NoExecute`"
                        rule: "!has(self.tolerationSeconds) || (has(self.effect) && self.effect == 'NoExecute')"
                    maxItems: 16
                    type: array
                type: object
              readQuorum:
                default: 2
                description: |-
                  R, the number of answers that a get waits for, unless the request asks for another number.
                  It is at least 1 and at most `replicationFactor`. The default is 2.
                maximum: 7
                minimum: 1
                type: integer
              reapAfter:
                description: |-
                  How long a deleted or expired key is kept before it is removed. The default is 2m.
                  It must be longer than clients retry a put, because a later retry writes its value again.
                maxLength: 24
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: reapAfter must be a duration of at least 1s, such as 90s, 1h30m or 7d
                  rule: self.matches('^([0-9]{1,4}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,7}s)?$')
                - message: reapAfter must be a duration of at least 1s, such as 90s, 1h30m or 7d
                  rule: self.matches('[1-9]')
              redis:
                description: |-
                  The Redis API on port 6379. Without it, that port is closed.
                  A change replaces the pods one by one, and leaves the stored data as it is.
                nullable: true
                properties:
                  databases:
                    description: |-
                      The databases that clients can select, 1 to 64. Connections begin in database 0.
                      A new `redis-url` names the first one that its user may write, or else read. It keeps that database.
                    items:
                      description: One database of the Redis API.
                      properties:
                        allow:
                          description: |-
                            Which commands it serves although they cannot always be exact. Write `[]` for none of them.
                            `Counters`: increments, whose replies can repeat during faults.
                            `Conditions`: writes such as `SET NX`, which two callers can win during faults.
                            `Scripts`: Lua scripts, which have both risks.
                            `ManyKeys`: writes of several keys, which are not atomic as a whole.
                            `PerRegion`: the first three in a bucket that is shared, where each region decides alone.
                          items:
                            description: A kind of command that cannot always be exact.
                            enum:
                            - Counters
                            - Conditions
                            - Scripts
                            - ManyKeys
                            - PerRegion
                            type: string
                          maxItems: 32
                          type: array
                        bucket:
                          description: The bucket that holds its keys, and gives it quorums, rights and a quota.
                          maxLength: 128
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: the bucket of a database must be a whole name, without spaces or any of * , ; =
                            rule: self.matches('^[^*,;=[:space:][:cntrl:]]+$')
                        defaultExpiry:
                          description: |-
                            How long a new key lives if its command gives it no expiry, such as 90s, 1h30m or 7d. It needs release 0.5.0.
                            Keep rate limits in another database, because some set their window only on a key without an expiry.
                          maxLength: 24
                          minLength: 1
                          nullable: true
                          type: string
                          x-kubernetes-validations:
                          - message: >-
                              the defaultExpiry of a database must be a duration of at least 1s, such as 90s,
                              1h30m or 7d
                            rule: self.matches('^([0-9]{1,4}d)?([0-9]{1,4}h)?([0-9]{1,5}m)?([0-9]{1,7}s)?$')
                          - message: >-
                              the defaultExpiry of a database must be a duration of at least 1s, such as 90s,
                              1h30m or 7d
                            rule: self.matches('[1-9]')
                        defaultFor:
                          description: >-
                            The users whose `redis-url` names this database, although they may use others
                            too. It gives them no rights.
                          items:
                            type: string
                          type: array
                        number:
                          description: What `SELECT` and URLs call it, from 0 to 255.
                          maximum: 255
                          minimum: 0
                          type: integer
                      required:
                      - allow
                      - bucket
                      - number
                      type: object
                    maxItems: 64
                    minItems: 1
                    type: array
                    x-kubernetes-list-map-keys:
                    - number
                    x-kubernetes-list-type: map
                    x-kubernetes-validations:
                    - message: redis.databases has a bucket twice, but each database needs one of its own
                      rule: self.all(database, self.exists_one(other, other.bucket == database.bucket))
                  errorCodes:
                    description: |-
                      Whether the errors for outages, limits and refusals begin with codes such as `UNAVAILABLE`. Otherwise they begin
                      with `ERR`, which PHP takes for a missing key. Set it unless your programs look for `ERR`.
                      Nodes before 0.5.0 ignore it.
                    nullable: true
                    type: boolean
                required:
                - databases
                type: object
              region:
                description: |-
                  The name by which other regions know this cluster, such as eu.
                  It cannot change once another region is known.
                maxLength: 32
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: the name of a region must have only a-z and 0-9, with - only in between
                  rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              regions:
                description: |-
                  The other regions with which buckets can be shared, at most 16. A change replaces no pod.
                  Removing an entry ends no sharing. Only its field `gone` does.
                items:
                  description: Another region, which is a cluster of its own.
                  properties:
                    address:
                      description: >-
                        The `host:port` that leads to the client port of any of its nodes, such as
                        kv.us.example.com:7400.
                      maxLength: 255
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: the address of a region must be HOST:PORT, such as kv.us.example.com:7400
                        rule: >-
                          self.matches(':([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])$')
                      - message: the address of a region must be HOST:PORT, such as kv.us.example.com:7400
                        rule: "self.startsWith('[') ? self.contains(']:') && !self.contains('.') && isIP(self.substring(1, self.lastIndexOf(':') - 1)) : self.matches('^[-._A-Za-z0-9]+:[0-9]+$')"
                    gone:
                      description: |-
                        The id of the cluster to give up for good, as `status.regions` shows it.
                        If that cluster still answers, both backlogs drain first. The entry then waits for a new, empty cluster.
                      maxLength: 32
                      minLength: 32
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: gone must be the cluster id of the region, which has 32 hexadecimal digits
                        rule: self.matches('^[0-9a-f]{32}$')
                    name:
                      description: Its name, which is the `spec.region` of that cluster.
                      maxLength: 32
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: the name of a region must have only a-z and 0-9, with - only in between
                        rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                    secret:
                      description: |-
                        The Secret with the `ca.crt` of that region and the `token` that it gives to this one.
                        `kubectl driftkv region secret` prints it there. Only a region without security needs none.
                      maxLength: 253
                      minLength: 1
                      nullable: true
                      type: string
                      x-kubernetes-validations:
                      - message: >-
                          the secret of a region must be the name of a Secret (a-z and 0-9, with - and .
                          only in between)
                        rule: >-
                          self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                    tokens:
                      description: |-
                        The numbers of the valid tokens that this cluster gives to that region, at most four. The first token is 1.
                        A token whose number is removed is revoked. A list that lacks a successor of the newest token changes nothing.
                      items:
                        maximum: 4294967295
                        minimum: 1
                        type: integer
                      maxItems: 4
                      type: array
                      x-kubernetes-validations:
                      - message: the tokens of a region have a number twice
                        rule: self.all(number, self.exists_one(other, other == number))
                  required:
                  - address
                  - name
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              replicas:
                description: |-
                  The number of nodes, from 1 to 1024.
                  It can change while the cluster serves, unless the cluster has a leader.
                maximum: 1024
                minimum: 1
                type: integer
              replicationFactor:
                default: 3
                description: |-
                  N, the number of nodes that own a copy of each key.
                  It is 1 to 7, at most `replicas`, and cannot change. The default is 3.
                  For fewer nodes, only `driftkv up` lowers this default and those of the quorums.
                maximum: 7
                minimum: 1
                type: integer
                x-kubernetes-validations:
                - message: replicationFactor cannot change
                  rule: self == oldSelf
              resources:
                description: |-
                  The CPU and memory that each node's container requests, and its limits.
                  By default it has neither.
                nullable: true
                properties:
                  claims:
                    description: This list must be empty, because the pods have no resource claims.
                    items:
                      properties:
                        name:
                          description: The name of a resource claim of the pod.
                          type: string
                        request:
                          description: The request in that claim. Without it, all of the claim is meant.
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                  limits:
                    additionalProperties:
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                    description: "The most that the container may use of each resource, such as `memory: 1Gi`."
                    maxProperties: 16
                    type: object
                  requests:
                    additionalProperties:
                      maxLength: 32
                      x-kubernetes-int-or-string: true
                    description: "What Kubernetes reserves for the container, such as `cpu: 500m`. The default is the limit."
                    maxProperties: 16
                    type: object
                type: object
                x-kubernetes-validations:
                - message: resources.limits must contain only amounts of 0 or more, such as 2, 500m or 1Gi
                  rule: "!has(self.limits) || self.limits.all(name, isQuantity(string(self.limits[name])) && !string(self.limits[name]).startsWith('-'))"
                - message: >-
                    resources.requests must contain only amounts of 0 or more, such as 2, 500m or
                    1Gi
                  rule: "!has(self.requests) || self.requests.all(name, isQuantity(string(self.requests[name])) && !string(self.requests[name]).startsWith('-'))"
                - message: >-
                    resources.limits may name only cpu, memory, ephemeral-storage, hugepages-SIZE
                    and DOMAIN/NAME
                  rule: "!has(self.limits) || self.limits.all(name, name in ['cpu', 'memory', 'ephemeral-storage'] || name.startsWith('hugepages-') || name.contains('/'))"
                - message: >-
                    resources.requests may name only cpu, memory, ephemeral-storage, hugepages-SIZE
                    and DOMAIN/NAME
                  rule: "!has(self.requests) || self.requests.all(name, name in ['cpu', 'memory', 'ephemeral-storage'] || name.startsWith('hugepages-') || name.contains('/'))"
                - message: resources.requests must be at most resources.limits
                  rule: "!has(self.limits) || !has(self.requests) || self.requests.all(name, !(name in self.limits) || !isQuantity(string(self.requests[name])) || !isQuantity(string(self.limits[name])) || quantity(string(self.requests[name])).compareTo(quantity(string(self.limits[name]))) <= 0)"
                - message: resources.claims must be empty, because the pods have no resource claims
                  rule: "!has(self.claims) || self.claims.size() == 0"
              restoreAcceptsLoss:
                description: |-
                  Whether the restore goes on although snapshots are missing, or were not taken under one hold.
                  The default is false. With true, acknowledged writes may be lost.
                type: boolean
              restoreFrom:
                description: |-
                  The backup whose VolumeSnapshots a new cluster starts with.
                  It can only be set when the KVCluster is created.
                maxLength: 63
                minLength: 1
                nullable: true
                type: string
                x-kubernetes-validations:
                - message: restoreFrom must be the name of a backup (a-z and 0-9, with - only in between)
                  rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
              security:
                description: |-
                  TLS, and users with rights to buckets.
                  Without it, the cluster is open to anyone who reaches it.
                nullable: true
                properties:
                  caGeneration:
                    default: 1
                    description: Raise it to replace the CA, which also revokes the nodes' key. The default is 1.
                    maximum: 4294967295
                    minimum: 1
                    type: integer
                    x-kubernetes-validations:
                    - message: security.caGeneration cannot fall, because a replaced CA is gone
                      rule: self >= oldSelf
                  externalSecret:
                    description: |-
                      A Secret of the type kubernetes.io/tls, such as one of cert-manager.
                      The client port shows its certificate to callers who ask for a name that the nodes' own one lacks.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        security.externalSecret must be the name of a Secret (a-z and 0-9, with - and .
                        only in between)
                      rule: >-
                        self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
                  mode:
                    default: Required
                    description: What callers need. The default is `Required`.
                    enum:
                    - Required
                    - Optional
                    - Disabled
                    type: string
                  names:
                    description: More host names or IP addresses for the nodes' certificate, at most 32.
                    items:
                      maxLength: 253
                      minLength: 1
                      type: string
                      x-kubernetes-validations:
                      - message: >-
                          security.names must be host names in small letters, such as kv.example.com, or
                          IP addresses
                        rule: >-
                          isIP(self) ||
                          self.matches('^([*][.])?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?[.])*[a-z]([-a-z0-9]{0,61}[a-z0-9])?$')
                    maxItems: 32
                    type: array
                  users:
                    default:
                    - name: app
                      tokens:
                      - 1
                      write:
                      - "*"
                    description: |-
                      Who may use the cluster, at most 64. Each gets the Secret `CLUSTER-user-NAME`.
                      The default is one user `app`, who may write every bucket.
                    items:
                      description: >-
                        One user. A bucket is given by its name, or by the beginning of names followed
                        by `*`.
                      properties:
                        maxBytes:
                          description: >-
                            The same for the size of their records, such as 500Mi or 10G. Each key counts
                            once, however many copies it has.
                          minimum: 1
                          nullable: true
                          pattern: ^[1-9]([0-9]{0,17}|[0-9]{0,5}([kMGT]|[KMGT]i))$
                          x-kubernetes-int-or-string: true
                        maxKeys:
                          description: >-
                            How many keys and maps all buckets in `write` may hold together. Without it,
                            there is no limit.
                          maximum: 1000000000000000
                          minimum: 1
                          nullable: true
                          type: integer
                        name:
                          description: The name, of a-z, 0-9 and -.
                          maxLength: 63
                          minLength: 1
                          type: string
                          x-kubernetes-validations:
                          - message: >-
                              the name of a user must have only a-z and 0-9, with - only in between, because
                              its Secret is named after it
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        read:
                          description: The buckets that it may read. Listing all buckets needs `*`.
                          items:
                            maxLength: 128
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: a bucket may have * only at its end, as in orders-*
                              rule: self.matches('^[^*]*[*]?$')
                          maxItems: 32
                          type: array
                        tokens:
                          default:
                          - 1
                          description: |-
                            The numbers of its valid tokens, one to four. The default is `[1]`.
                            Its Secret gets the highest one when all nodes accept that. A token whose number is removed is revoked.
                          items:
                            maximum: 4294967295
                            minimum: 1
                            type: integer
                          maxItems: 4
                          minItems: 1
                          type: array
                          x-kubernetes-validations:
                          - message: the tokens of a user have a number twice
                            rule: self.all(number, self.exists_one(other, other == number))
                        write:
                          description: The buckets that it may write and read.
                          items:
                            maxLength: 128
                            minLength: 1
                            type: string
                            x-kubernetes-validations:
                            - message: a bucket may have * only at its end, as in orders-*
                              rule: self.matches('^[^*]*[*]?$')
                          maxItems: 32
                          type: array
                      required:
                      - name
                      type: object
                    maxItems: 64
                    type: array
                    x-kubernetes-validations:
                    - message: security.users has a name twice
                      rule: self.all(user, self.exists_one(other, other.name == user.name))
                type: object
              sloppy:
                default: true
                description: |-
                  Whether other nodes may stand in for unreachable owners of a key and count towards a quorum.
                  The default is true. With false, a request fails if too few owners answer.
                type: boolean
              storage:
                default:
                  size: 10Gi
                description: |-
                  The volume of each node.
                  It can grow, and it stays when the KVCluster is deleted.
                properties:
                  className:
                    description: |-
                      The StorageClass of the volume.
                      The default is the default StorageClass of the Kubernetes cluster.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        storage.className must be the name of a StorageClass (a-z and 0-9, with - and .
                        only in between)
                      rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                  deleteWhenScaled:
                    description: |-
                      Whether the claim of a node is deleted when the node has left, because `replicas` was lowered.
                      The default is false.
                    type: boolean
                  size:
                    default: 10Gi
                    description: |-
                      The size of the volume, at least 1Mi.
                      The default is 10Gi.
                    maxLength: 20
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: storage.size must be a whole number with a unit, such as 10Gi
                      rule: self.matches('^[1-9][0-9]{0,17}(k|M|G|T|P|Ki|Mi|Gi|Ti|Pi)?$')
                    - message: >-
                        storage.size must be at least 1Mi. A number without a unit counts bytes, so add
                        one, as in 10Gi.
                      rule: "!isQuantity(self) || quantity(self).compareTo(quantity('1Mi')) >= 0"
                  snapshotClassName:
                    description: |-
                      The VolumeSnapshotClass of backups.
                      The default is the default class of the storage driver.
                    maxLength: 253
                    minLength: 1
                    nullable: true
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        storage.snapshotClassName must be the name of a VolumeSnapshotClass (a-z and
                        0-9, with - and . only in between)
                      rule: self.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')
                type: object
              templates:
                description: >-
                  Parts of Kubernetes objects, which are merged into those that the operator
                  makes.
                properties:
                  claim:
                    description: |-
                      A part of each PersistentVolumeClaim.
                      It cannot change once the cluster has pods or volumes.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  metadata:
                    description: >-
                      The `labels` and `annotations` of the pods and of all objects but claims and
                      Secrets.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  networkPolicy:
                    description: |-
                      A part of the NetworkPolicy.
                      An ingress rule is merged into the rule for its first port.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  pod:
                    description: |-
                      A PodTemplateSpec, in which the container of driftkv has the name `node`.
                      A change replaces the pods one by one.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  podDisruptionBudget:
                    description: A part of the PodDisruptionBudget.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  service:
                    description: "A part of the Service for clients, such as `spec: {type: LoadBalancer}`."
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  serviceAccount:
                    description: A part of the ServiceAccount of the pods.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  serviceMonitor:
                    description: A part of the ServiceMonitor.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  userSecrets:
                    description: The `labels` and `annotations` of users' Secrets, by the name of the user.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
              tracing:
                description: |-
                  Where the nodes send their traces.
                  By default they record none.
                nullable: true
                properties:
                  otlpEndpoint:
                    description: |-
                      The OpenTelemetry collector that receives the traces by OTLP over gRPC.
                      Write `http://HOST:PORT`, such as `http://collector.monitoring:4317`.
                    maxLength: 300
                    minLength: 1
                    type: string
                    x-kubernetes-validations:
                    - message: >-
                        tracing.otlpEndpoint must be http://HOST:PORT, such as
                        http://collector.monitoring:4317
                      rule: self.matches('^http://[A-Za-z0-9]([-.A-Za-z0-9]*[A-Za-z0-9])?:[1-9][0-9]{0,4}$')
                  otlpSample:
                    default: 1%
                    description: |-
                      The share of requests that nodes record although the client did not ask for a trace.
                      It is 0% to 100%. The default is 1%.
                    maxLength: 8
                    minLength: 2
                    type: string
                    x-kubernetes-validations:
                    - message: tracing.otlpSample must be a share from 0% to 100%, such as 1%
                      rule: self.matches('^(100|[0-9]{1,2}([.][0-9]{1,4})?)%$')
                required:
                - otlpEndpoint
                type: object
              unsafeLeadership:
                default: false
                description: |-
                  Whether the leader is chosen without a vote, so that a cut network has two leaders and loses writes.
                  The default is false. It is for experiments only, and needs `mode: Leader` and `allowFaults: true`.
                  It cannot change.
                type: boolean
                x-kubernetes-validations:
                - message: unsafeLeadership cannot change. Create a new cluster.
                  rule: self == oldSelf
              writeQuorum:
                default: 2
                description: |-
                  W, the number of nodes that must have a put on disk before it succeeds.
                  A request may ask for another number.
                  It is at least 1 and at most `replicationFactor`. The default is 2.
                maximum: 7
                minimum: 1
                type: integer
              zones:
                description: |-
                  The zones of a local cluster (`driftkv up`), which its nodes take in turn.
                  Each name has 1 to 63 characters and stands here once.
                  On Kubernetes this field has no effect, because the machines there have zones of their own.
                items:
                  maxLength: 63
                  minLength: 1
                  type: string
                maxItems: 1024
                type: array
                x-kubernetes-list-type: set
            required:
            - replicas
            type: object
            x-kubernetes-validations:
            - fieldPath: .replicationFactor
              messageExpression: "self.replicas == 1 ? 'replicationFactor must be at most replicas, because each copy of a key needs a node of its own. A new cluster can have: {replicas: 1, replicationFactor: 1, readQuorum: 1, writeQuorum: 1}' : self.replicas == 2 ? 'replicationFactor must be at most replicas, because each copy of a key needs a node of its own. A new cluster can have: {replicas: 2, replicationFactor: 2, readQuorum: 2, writeQuorum: 2}' : self.replicas == 3 ? 'replicationFactor must be at most replicas, because each copy of a key needs a node of its own. A new cluster can have: {replicas: 3, replicationFactor: 3, readQuorum: 2, writeQuorum: 2}' : self.replicas == 4 ? 'replicationFactor must be at most replicas, because each copy of a key needs a node of its own. A new cluster can have: {replicas: 4, replicationFactor: 4, readQuorum: 3, writeQuorum: 3}' : self.replicas == 5 ? 'replicationFactor must be at most replicas, because each copy of a key needs a node of its own. A new cluster can have: {replicas: 5, replicationFactor: 5, readQuorum: 3, writeQuorum: 3}' : self.replicas == 6 ? 'replicationFactor must be at most replicas, because each copy of a key needs a node of its own. A new cluster can have: {replicas: 6, replicationFactor: 6, readQuorum: 4, writeQuorum: 4}' : 'replicationFactor must be at most replicas, because each copy of a key needs a node of its own'"
              rule: self.replicationFactor <= self.replicas
            - fieldPath: .replicationFactor
              message: >-
                replicationFactor must equal replicas if mode is Leader, because every node
                must own every key
              rule: self.mode != 'Leader' || self.replicationFactor >= self.replicas
            - fieldPath: .replicas
              message: replicas cannot change if mode is Leader, because every node owns every key
              rule: self.mode != 'Leader' || self.replicas == oldSelf.replicas
            - fieldPath: .restoreFrom
              message: >-
                restoreFrom can only be set when a KVCluster is created. Restore the backup
                into a new one.
              rule: "!has(self.restoreFrom) || (has(oldSelf.restoreFrom) && self.restoreFrom == oldSelf.restoreFrom)"
            - fieldPath: .unsafeLeadership
              message: "unsafeLeadership needs mode: Leader and allowFaults: true, because such a cluster can lose writes"
              rule: "!self.unsafeLeadership || (self.mode == 'Leader' && self.allowFaults)"
            - fieldPath: .security
              message: >-
                security.mode cannot go to Required at once, because clients without a token
                would be cut off. Set it to Optional first.
              rule: >-
                (has(oldSelf.security) && oldSelf.security.mode != 'Disabled') ||
                !has(self.security) || self.security.mode != 'Required'
            - fieldPath: .security
              message: >-
                security.mode is Required, and this change would open the cluster. Keep
                spec.security, or set its mode to Optional first.
              rule: >-
                (has(self.security) && self.security.mode != 'Disabled') ||
                !has(oldSelf.security) || oldSelf.security.mode != 'Required'
            - fieldPath: .readQuorum
              message: readQuorum must be at most replicationFactor
              rule: self.readQuorum <= self.replicationFactor
            - fieldPath: .writeQuorum
              message: writeQuorum must be at most replicationFactor
              rule: self.writeQuorum <= self.replicationFactor
            - fieldPath: .buckets
              message: the readQuorum of a bucket must be at most replicationFactor
              rule: "!has(self.buckets) || self.buckets.all(bucket, !has(bucket.readQuorum) || bucket.readQuorum <= self.replicationFactor)"
            - fieldPath: .buckets
              message: the writeQuorum of a bucket must be at most replicationFactor
              rule: "!has(self.buckets) || self.buckets.all(bucket, !has(bucket.writeQuorum) || bucket.writeQuorum <= self.replicationFactor)"
            - fieldPath: .buckets
              message: the name of a bucket must have at most limits.keyBytesMax bytes
              rule: "!has(self.buckets) || self.buckets.all(bucket, size(bytes(bucket.name)) <= self.limits.keyBytesMax)"
            - fieldPath: .redis
              message: the bucket of a database must have at most limits.keyBytesMax bytes
              rule: "!has(self.redis) || self.redis.databases.all(database, size(bytes(database.bucket)) <= self.limits.keyBytesMax)"
            - fieldPath: .buckets
              message: >-
                a bucket can only have a defaultTtl and quotas if mode is Leader, because the
                leader orders all writes and asks a majority
              rule: "!has(self.buckets) || self.buckets.all(bucket, self.mode != 'Leader' || !(has(bucket.conflicts) || has(bucket.readQuorum) || has(bucket.writeQuorum) || has(bucket.evictAbove)))"
            - fieldPath: .region
              message: a cluster with a leader cannot share buckets with other regions
              rule: "!has(self.region) || self.mode != 'Leader'"
            - fieldPath: .region
              message: a cluster that names other regions needs a name of its own, such as eu
              rule: has(self.region) || !has(self.regions) || size(self.regions) == 0
            - fieldPath: .regions
              message: regions has the name of this region, but lists only the other ones
              rule: "!has(self.region) || !has(self.regions) || self.regions.all(other, other.name != self.region)"
            - fieldPath: .buckets
              message: each region of a bucket must be another region that spec.regions declares
              rule: "!has(self.buckets) || self.buckets.all(bucket, !has(bucket.regions) || bucket.regions.all(name, has(self.regions) && self.regions.exists(other, other.name == name)))"
            - fieldPath: .redis
              message: >-
                a Redis database whose bucket is shared needs PerRegion besides Counters,
                Conditions or Scripts, because they are exact in one region at most. Add PerRegion to
                what it allows, and keep locks in a database that is not shared.
              rule: "!has(self.regions) || !has(self.redis) || !has(self.buckets) || self.redis.databases.all(database, 'PerRegion' in database.allow || !database.allow.exists(word, word in ['Counters', 'Conditions', 'Scripts']) || !self.buckets.exists(bucket, has(bucket.regions) && size(bucket.regions) > 0 && bucket.name == database.bucket))"
          status:
            default: {}
            description: What the operator last saw of the cluster.
            nullable: true
            properties:
              caGeneration:
                description: |-
                  The generation of the cluster's CA. A higher `spec.security.caGeneration` replaces it.
                  It is absent while the cluster is unsecured.
                minimum: 0
                nullable: true
                type: integer
              chaos:
                description: |-
                  The last experiment that an annotation of `chaos.driftkv.io` started.
                  Unlike the rest of the status, the operator cannot compute it again if it is lost.
                nullable: true
                properties:
                  countedAt:
                    description: When the counters were last updated.
                    format: date-time
                    type: string
                  endsAt:
                    description: |-
                      When the experiment ends at the latest.
                      Each node ends it by its own clock.
                    format: date-time
                    type: string
                  hash:
                    description: |-
                      A hash of what the experiment says.
                      It does not depend on how the text is written.
                    type: string
                  id:
                    description: The id of the experiment.
                    type: string
                  kills:
                    description: The pods that the experiment kills.
                    items:
                      description: A pod that the experiment kills.
                      properties:
                        dueAt:
                          description: When the pod is due to be killed.
                          format: date-time
                          type: string
                        node:
                          description: The name of the pod.
                          type: string
                        state:
                          description: |-
                            How far the kill is.
                            - Requested: the pod still runs.
                            - Injected: the pod was killed.
                            - Recovered: the next pod of that name is ready.
                          enum:
                          - Requested
                          - Injected
                          - Recovered
                          - Failed
                          type: string
                        uid:
                          description: |-
                            The UID of the pod to kill, which is recorded before the kill.
                            No other pod of the same name is killed.
                          nullable: true
                          type: string
                      required:
                      - dueAt
                      - node
                      - state
                      type: object
                    type: array
                  message:
                    description: Why the experiment is in this phase.
                    type: string
                  pastIds:
                    description: |-
                      The ids of earlier experiments, the oldest first.
                      An experiment with one of these ids does not start again.
                    items:
                      type: string
                    type: array
                  phase:
                    description: |-
                      How far the experiment is.
                      - Requested: the operator accepted it, and no node has confirmed it yet.
                      - Active: at least one node injects it.
                      - Ended: its time is over.
                      - Cleared: it was withdrawn.
                      - Refused: a node refused it, so it was ended on all nodes.
                    enum:
                    - Requested
                    - Active
                    - Ended
                    - Cleared
                    - Refused
                    type: string
                  seed:
                    description: The seed of the experiment's random choices.
                    type: string
                  startedAt:
                    description: When the operator accepted the experiment.
                    format: date-time
                    type: string
                  targets:
                    description: The state of the experiment on each node.
                    items:
                      description: |-
                        The state of the experiment on one node.
                        Each counter is a sum over all faults of the experiment.
                      properties:
                        activations:
                          default: 0
                          description: Pauses, disk errors and wrong clocks that were injected.
                          minimum: 0
                          type: integer
                        delayed:
                          default: 0
                          description: Messages and disk syncs that were delayed.
                          minimum: 0
                          type: integer
                        dropped:
                          default: 0
                          description: Messages that were lost.
                          minimum: 0
                          type: integer
                        duplicated:
                          default: 0
                          description: Messages that were sent twice.
                          minimum: 0
                          type: integer
                        message:
                          description: What is unusual about this node, such as a restart.
                          nullable: true
                          type: string
                        node:
                          description: The name of the node.
                          type: string
                        reordered:
                          default: 0
                          description: Messages that were held back so that others could overtake them.
                          minimum: 0
                          type: integer
                        seen:
                          default: 0
                          description: Messages and disk syncs that a fault could have changed.
                          minimum: 0
                          type: integer
                        state:
                          description: |-
                            How far the experiment is on this node.
                            - Requested: the node has not confirmed it yet.
                            - Injected: the node injects the faults.
                            - Recovered: the node injects nothing any more.
                            - Failed: the node refused it, never received it, or did not answer in time.
                          enum:
                          - Requested
                          - Injected
                          - Recovered
                          - Failed
                          type: string
                      required:
                      - node
                      - state
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - node
                    x-kubernetes-list-type: map
                required:
                - countedAt
                - endsAt
                - hash
                - id
                - phase
                - seed
                - startedAt
                type: object
              clusterId:
                description: |-
                  The identity of the data, which the bootstrap sets.
                  A new KVCluster that finds the data of an earlier one takes over its id.
                nullable: true
                type: string
              conditions:
                default: []
                description: |-
                  What is true of the cluster, and why.
                  - Available: the cluster serves requests with the quorums of its spec.
                  - Progressing: something is under way.
                  - Degraded: something is wrong.
                  - Ready: all of the spec is true now.
                  - Secured: all nodes demand TLS and a token. It has no effect on Ready.
                  - AtRisk: the loss of one machine would cost a quorum. It has no effect on Ready.
                  - ChaosActive: faults are being injected. It exists once an experiment was requested.
                  - BackedUp: the backup that the annotation `driftkv.io/backup` asked for last is ready to use.
                  - Scheduled: backups are made as `spec.backups` says.
                  - Shared: all other regions are current. It exists only with regions, and has no effect on Ready.
                items:
                  description: >-
                    Condition contains details for one aspect of the current state of this API
                    Resource.
                  properties:
                    lastTransitionTime:
                      description: >-
                        lastTransitionTime is the last time the condition transitioned from one status
                        to another. This should be when the underlying condition changed.  If that is not
                        known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: >-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      type: string
                    observedGeneration:
                      description: >-
                        observedGeneration represents the .metadata.generation that the condition was
                        set based upon. For instance, if .metadata.generation is currently 12, but the
                        .status.conditions[x].observedGeneration is 9, the condition is out of date with
                        respect to the current state of the instance.
                      format: int64
                      type: integer
                    reason:
                      description: >-
                        reason contains a programmatic identifier indicating the reason for the
                        condition's last transition. Producers of specific condition types may define expected
                        values and meanings for this field, and whether the values are considered a
                        guaranteed API. The value should be a CamelCase string. This field may not be empty.
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              endpoints:
                description: The addresses of the cluster inside Kubernetes.
                nullable: true
                properties:
                  admin:
                    description: The address of each node's admin port, for commands such as `driftkv status`.
                    items:
                      type: string
                    type: array
                  client:
                    description: The address for clients, which leads to any node that is ready.
                    type: string
                  nodes:
                    description: The client address of each node, for clients that choose a node themselves.
                    items:
                      type: string
                    type: array
                required:
                - admin
                - client
                - nodes
                type: object
              layoutVersion:
                default: 0
                description: |-
                  The version of the layout that the nodes hold.
                  It is 0 before the bootstrap.
                minimum: 0
                type: integer
              nodes:
                description: The state of each node when the operator last looked.
                items:
                  description: The state of one node when the operator last looked.
                  properties:
                    claimUid:
                      description: |-
                        The UID of the PersistentVolumeClaim on which this member was last seen.
                        An empty node on another claim replaces it.
                      nullable: true
                      type: string
                    hintsOwed:
                      default: 0
                      description: |-
                        The number of writes that other nodes keep for this node and still have to deliver.
                        It is updated when it has doubled or halved, so it is 0 only if none are left.
                      minimum: 0
                      type: integer
                    incarnation:
                      description: The identity of the node's data directory, in hexadecimal.
                      nullable: true
                      type: string
                    name:
                      description: The name of the node and of its pod.
                      type: string
                    partitions:
                      default: 0
                      description: The number of partitions that the node owns a copy of.
                      minimum: 0
                      type: integer
                    ready:
                      default: false
                      description: Whether the pod is ready, so that Kubernetes sends clients to it.
                      type: boolean
                    state:
                      description: |-
                        What the node reports: empty, fencing, serving, stopping, halted, restoring, retiring or retired.
                        It is opening while it reads or converts its data.
                        If it does not answer, the state of its pod: no pod, starting, silent, stuck or ending.
                      type: string
                    version:
                      description: The version of driftkv that the node runs.
                      nullable: true
                      type: string
                    zone:
                      description: The zone of the node in the layout.
                      nullable: true
                      type: string
                  required:
                  - name
                  - state
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              observedGeneration:
                default: 0
                description: The generation of the spec that this status describes.
                format: int64
                type: integer
              phase:
                description: |-
                  The state of the cluster in one word.
                  - Pending: not all nodes have answered yet.
                  - Bootstrapping: the nodes get their first layout.
                  - Running: the nodes form a cluster, and no update is under way.
                  - Updating: the nodes are being changed to a new spec.
                  - Degraded: somebody must act. The conditions say what is wrong.
                  - Asleep: the cluster has no pods, because `spec.asleep` is set.
                enum:
                - Pending
                - Bootstrapping
                - Running
                - Updating
                - Degraded
                - Asleep
                type: string
              readyReplicas:
                default: 0
                description: The number of nodes that take requests.
                minimum: 0
                type: integer
              regions:
                description: The other regions that the nodes know.
                items:
                  description: One other region when the operator last looked.
                  properties:
                    address:
                      description: Where the nodes call it.
                      type: string
                    buckets:
                      description: The buckets that are exchanged with it.
                      items:
                        type: string
                      type: array
                    clusterId:
                      description: >-
                        The id of its cluster, which `spec.regions[].gone` takes. It is absent until a
                        cluster has been accepted.
                      nullable: true
                      type: string
                    lagSeconds:
                      description: |-
                        The age of the oldest pending key in either direction, rounded down to a power of ten.
                        It is absent up to 10 seconds. `kubectl driftkv region status` has exact figures.
                      minimum: 0
                      nullable: true
                      type: integer
                    name:
                      description: The name of the region.
                      type: string
                    pendingKeys:
                      description: >-
                        The pending keys of both directions, rounded down to a power of ten. It is
                        absent together with `lagSeconds`.
                      minimum: 0
                      nullable: true
                      type: integer
                    problem:
                      description: What the nodes say is wrong.
                      nullable: true
                      type: string
                    state:
                      description: |-
                        One of linking, filling, current, behind, unreachable, refused, gone and unknown.
                        It is gone if its cluster was given up, and no new one has taken its name.
                      type: string
                    syncingPartitions:
                      description: >-
                        The partitions that are in a full sync in either direction, rounded down to a
                        power of ten.
                      minimum: 0
                      nullable: true
                      type: integer
                  required:
                  - address
                  - name
                  - state
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              replicas:
                default: 0
                description: The number of pods, including those of nodes that are joining or leaving.
                minimum: 0
                nullable: true
                type: integer
              selector:
                description: The label query that finds the pods.
                nullable: true
                type: string
              updatedReplicas:
                default: 0
                description: The number of nodes that run the current spec.
                minimum: 0
                type: integer
              volumeSize:
                description: |-
                  The size of the smallest volume of a node.
                  It is absent until a node has a volume.
                maxLength: 64
                nullable: true
                type: string
              zonesFrom:
                description: |-
                  Where the zones of the layout come from.
                  - Nodes: the label `topology.kubernetes.io/zone` of the machines.
                  - Pods: the same label of the pods.
                  - NodeNames: the names of the machines, each of which counts as a zone.
                enum:
                - Nodes
                - Pods
                - NodeNames
                type: string
            type: object
        required:
        - spec
        title: KVCluster
        type: object
        x-kubernetes-validations:
        - message: >-
            metadata.name must have at most 40 characters (a-z, 0-9 and -), start with a
            letter and not end with -, because Services and nodes are named after it
          rule: >-
            self.metadata.name.size() <= 40 &&
            self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - fieldPath: .spec.storage.size
          message: storage.size cannot be less than the volumes have, because volumes cannot shrink
          rule: "!isQuantity(self.spec.storage.size) || !quantity(self.spec.storage.size).isLessThan(quantity(oldSelf.spec.storage.size)) || (has(oldSelf.status) && (has(oldSelf.status.volumeSize) ? !quantity(self.spec.storage.size).isLessThan(quantity(oldSelf.status.volumeSize)) : oldSelf.status.layoutVersion == 0 && oldSelf.status.observedGeneration > 0))"
        - fieldPath: .spec.templates
          message: >-
            templates.claim cannot change, because it would not reach the claims that
            exist. Only a new cluster that is Degraded and has no pod can correct it.
          rule: >-
            (self.spec.?templates.?claim.hasValue() ==
            oldSelf.spec.?templates.?claim.hasValue() && (!self.spec.?templates.?claim.hasValue() || self.spec.templates.claim ==
            oldSelf.spec.templates.claim)) || (oldSelf.?status.?phase.orValue('') ==
            'Degraded' && oldSelf.status.layoutVersion == 0 && oldSelf.status.replicas == 0 &&
            !has(oldSelf.status.volumeSize))
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
