# Two regions share a bucket. The link between them is slowed down and cut, and nodes fail in each.
#   driftkv lab run examples/experiments/two-regions.yaml   # about 7 minutes; --quick about 1 minute
name: two-regions
question: >
  Clients write the same keys in two regions that are 80 ms apart. The link between them becomes slow and is cut, and nodes fail in both.
  Does a request wait for the other region? How far is each region behind, and how soon do they catch up? Is everything right in both at the end?

seed: 1
repetitions: 5

cluster:                    # it runs twice, with the nodes eu-0 to eu-2 and us-0 to us-2
  twoRegions: {delay: 80ms}
  replicas: 3
  partitions: 64
  buckets: [{name: shared}]

workload: {bucket: shared, keys: 200, workers: 12, routing: sticky}
load: {rate: 60, arrivals: poisson}
request: {timeout: 2s, retry: 10s}    # a retry may go to the other region

phases:
- {name: calm, for: 5s}
- name: slow
  for: 6s
  faults:
  - {kind: region-delay, region: us, mean: 400ms}
- name: cut
  for: 10s
  faults:
  - {kind: region-cut, region: us}
  - {kind: crash, node: us-1, after: 3s}
- {name: after, for: 8s}
- name: nodes
  for: 6s
  faults:
  - {kind: crash, node: eu-0, after: 1s}
  - {kind: partition, groups: [[us-0, us-1], [us-2]]}
- {name: end, for: 4s}

measure:
  lostWrites: 30s           # every key is read in both regions when they are current

expect:
- phase.calm.latency.all.p50_ms < 80       # less than one way to the other region
- phase.cut.availability.ratio > 99%
- regions.catch_up_s < 10
- lost.count == 0
- wrong.count == 0
- values.phantom == 0

grid:
- name: regions
  title: The same faults, with two kinds of data
  axes:
  - name: data
    points:
    - {label: values, about: Clients put and delete values, set: {workload.mix: "get=45,put=45,delete=10"}}
    - {label: counters, about: Clients increment counters, set: {workload.mix: "get=50,count=50"}}
  table:
  - {ask: "Response time, median", show: phase.calm.latency.all.p50_ms, draw: true}
  - {ask: "Response time during the cut, median", show: phase.cut.latency.all.p50_ms, draw: true}
  - {ask: "Lag between the regions, median", show: phase.calm.regions.lag.p50_ms, draw: true}
  - {ask: "Lag on the slow link, median", show: phase.slow.regions.lag.p50_ms}
  - {ask: Requests answered during the cut, show: phase.cut.availability.ratio}
  - {ask: Most keys that waited in one region, show: regions.backlog.max}
  - {ask: Time to catch up after the cut, show: regions.catch_up_s}
  - {ask: Acknowledged writes, show: written.acknowledged.count}
  - {ask: Writes that were lost, show: lost.count}
  - {ask: Values that returned and counts that are wrong, show: wrong.count}
  - {ask: Keys in which the regions differ at the end, show: regions.differing.count}
  charts: []

quick:
  repetitions: 1
  set: {phases.0.for: 3s, phases.1.for: 3s, phases.2.for: 6s, phases.3.for: 5s, phases.4.for: 5s, phases.5.for: 2s}
