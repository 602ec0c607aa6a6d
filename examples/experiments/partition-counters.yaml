# The cut of partition.yaml, with counters and with clients that retry on the other side.
name: partition-counters
question: >
  Five nodes are cut into two and three while clients increment counters. A client without an answer tries the next node, which may be on the other side.
  For how long do reads count such an increment twice, and does each count once in the end?

seed: 1
repetitions: 5

cluster: {replicas: 5, replicationFactor: 3, readQuorum: 2, writeQuorum: 2, sloppy: true}
workload: {keys: 20, mix: "get=50,count=50", workers: 25, routing: sticky}
load: {rate: 300, arrivals: poisson}
request: {timeout: 1s, retry: 10s}

phases:
- {name: before, for: 3s}
- name: cut
  for: 10s
  allowQuorumLoss: true
  faults:
  - {kind: partition, groups: [[lab-0, lab-1], [lab-2, lab-3, lab-4]]}
- {name: after, for: 10s}       # reads go on, so they show when the double counts end

measure:
  convergence: {deadline: 30s}
  lostWrites: 30s

expect:
- maps.retried.count > 0
- maps.final.twice.count == 0
- lost.count == 0
- values.phantom == 0

quick:
  repetitions: 1
  set: {phases.0.for: 2s, phases.1.for: 5s, phases.2.for: 6s}
