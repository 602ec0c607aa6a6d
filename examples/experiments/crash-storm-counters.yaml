# The crashes of crash-storm.yaml, with counters.
name: crash-storm-counters
question: >
  Within seconds each of five nodes crashes once, while clients increment counters and retry what got no answer.
  For how long do reads count such an increment twice, and does each count once in the end?

seed: 1
repetitions: 5

cluster: {replicas: 5, replicationFactor: 3, readQuorum: 2, writeQuorum: 2, sloppy: true}
workload: {keys: 20, mix: "get=50,count=50", workers: 32, routing: random}
load: {rate: 300, arrivals: poisson}
request: {timeout: 1s, retry: 5s}

phases:
- {name: before, for: 3s}
- name: storm
  for: 20s
  allowQuorumLoss: true
  faults:
  - {kind: crash, node: lab-0, after: 1s}
  - {kind: crash, node: lab-1, after: 5s}
  - {kind: crash, node: lab-2, after: 9s}
  - {kind: crash, node: lab-3, after: 13s}
  - {kind: crash, node: lab-4, after: 17s}
- {name: after, for: 8s}

measure:
  convergence: {deadline: 60s}
  lostWrites: 30s

expect:
- maps.retried.count > 0
- maps.final.twice.count == 0
- lost.count == 0
- values.phantom == 0

quick:
  repetitions: 1
  set:
    phases.0.for: 2s
    phases.1.for: 8s
    phases.1.faults.1.after: 2s
    phases.1.faults.2.after: 3s
    phases.1.faults.3.after: 5s
    phases.1.faults.4.after: 6s
    phases.2.for: 4s
