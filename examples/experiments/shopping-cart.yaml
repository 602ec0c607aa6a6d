# Three ways to keep a shopping cart that two sites change while they are cut off from each other.
#   driftkv lab run examples/experiments/shopping-cart.yaml   # about 3 minutes; --quick about 30 s
name: shopping-cart
question: >
  Shoppers at two sites share twenty carts, put items in and take them out. For some seconds the sites are cut off from each other, and both go on. Are the carts right afterwards?

seed: 1
repetitions: 5

cluster:
  replicas: 2               # one node for each site, and each answers alone
  replicationFactor: 2
  readQuorum: 1
  writeQuorum: 1
  sloppy: false
  buckets:
  - {name: carts, conflicts: Siblings}
  - {name: last-carts, conflicts: LastWriteWins}

# Each shopper stays at one site, and takes out the oldest item that they have put in.
workload: {bucket: carts, keys: 20, mix: "get=2,add=5,remove=3", workers: 4, routing: sticky}
load: {rate: 100, arrivals: poisson}
request: {timeout: 2s}

phases:
- {name: before, for: 4s}
- name: cut
  for: 4s
  allowQuorumLoss: true
  faults:
  - {kind: partition, groups: [[lab-0], [lab-1]]}
- {name: after, for: 1s}

measure:
  convergence: {deadline: 30s}
  lostWrites: 1s            # every cart is read when the nodes agree

expect:
- {that: lost.count > 0, when: cart == last-write-wins}
- {that: lost.count == 0, when: cart != last-write-wins}
- {that: maps.final.back.count > 0, when: cart != map}
- {that: maps.final.back.count == 0, when: cart == map}
- values.phantom == 0

grid:
- name: carts
  title: The same shoppers and the same cut, with three kinds of cart
  axes:
  - name: cart
    points:
    - label: last-write-wins
      about: Each site changes its own copy of the cart, and only the newer copy is kept. What the other site put in is lost, and what it took out is back.
      set: {workload.writes: union, workload.bucket: last-carts}
    - label: union
      about: Both copies are kept as siblings, and the shop joins them. Nothing is lost. But an item that one site took out is still in the other copy, so it is back.
      set: {workload.writes: union}
    - label: map
      about: The store tracks each item, so it can tell one that was taken out from one that is new. The changes of both sites are kept.
      set: {workload.writes: context}
  table:
  - {ask: Items that were put in and got lost, show: lost.count, draw: true}
  - {ask: Items that were taken out and came back, show: maps.final.back.count, draw: true}
  - {ask: Changes that the shop confirmed, show: written.acknowledged.count}
  - {ask: Requests answered during the cut, show: phase.cut.availability.ratio}
  charts: []

quick:
  repetitions: 1
