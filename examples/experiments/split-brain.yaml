# The same cut of the network on three clusters: without a leader, with one, and with one that nobody votes for.
#   driftkv lab run examples/experiments/split-brain.yaml   # about 7 minutes; --quick about 1 minute
name: split-brain
question: >
  Five nodes are cut into two and three for some seconds. Clients on both sides go on to read keys and write them back. Which side still answers? Are there two leaders?
  And when the cut has healed: which of the writes that clients were told are safe are gone?

seed: 1
repetitions: 5

cluster: {replicas: 5, replicationFactor: 5, allowFaults: true}
workload: {keys: 100, mix: "get=50,rmw=50", writes: context, valueBytes: 100, workers: 50, routing: sticky}
load: {rate: 100, arrivals: poisson}
request: {readMode: monotonic, timeout: 1s}

phases:
- {name: before, for: 3s}
- name: cut
  for: 12s
  allowQuorumLoss: true
  faults:
  - {kind: partition, groups: [[lab-0, lab-1], [lab-2, lab-3, lab-4]]}    # lab-0 leads when a run begins
- {name: after, for: 5s}

measure: {lostWrites: 20s}

expect:
- values.phantom == 0
- {that: lost.count == 0, when: cluster != unsafe}
- {that: leaders.harmed.count == 0, when: cluster == leader}
- {that: lost.count > 0, when: cluster == unsafe}                # else the cut has done nothing
- phase.before.availability.ratio > 90%                        # conflicts count as failures, and so does what the cut interrupts

grid:
- name: clusters
  title: The same cut on three clusters
  axes:
  - name: cluster
    points:
    - label: leaderless
      about: No leader. Each key is on three of the nodes, and any two of them can take a write.
      set: {cluster.mode: Leaderless, cluster.replicationFactor: 3, request.readMode: eventual}
    - label: leader
      about: One leader takes all writes. A majority of the nodes elects it, and must store each write.
      set: {cluster.mode: Leader}
    - label: unsafe
      about: A leader without votes, to see what the votes are for. Each node follows the first one that it reaches.
      set: {cluster.mode: Leader, cluster.unsafeLeadership: true}
  table:
  - {ask: "Requests that the side of two nodes answered during the cut", show: availability.side.lab-0_lab-1.ratio}
  - {ask: "Requests that the side of three nodes answered. With a leader, it must first choose a new one", show: availability.side.lab-2_lab-3_lab-4.ratio}
  - {ask: "Longest time with two leaders", show: leaders.together.max_s}
  - {ask: "Stale reads, whose value was older than an acknowledged write", show: staleness.rate}
  - {ask: "Most values of one key, because both sides wrote it", show: siblings.max}
  - {ask: "Writes that clients were told are safe", show: written.acknowledged.count}
  - {ask: "Writes that were called safe, and were gone at the end", show: lost.count}
  charts: [lost.count, phase.cut.availability.ratio]

quick:
  repetitions: 1
  set: {phases.0.for: 2s, phases.1.for: 8s, phases.2.for: 4s}
