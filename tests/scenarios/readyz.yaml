# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: readyz
description: |
  The balancer checks whether API servers are ready. etcd stops on one master, and later another master loses power.
  Once the balancer has noticed, every request succeeds.

  A failure means that the balancer keeps sending requests to an API server that cannot answer. That always happens
  with a TCP check, as in the topology stacked-3: a third of all requests fail while etcd is down on one master.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until the balancer closes them
  - api: { connection: new, outage-below: 15s }
  - node: master1
    is: ready
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - stop-service: { service: etcd, on: master2 }
  - hold: 20s
  - hold: { api: reachable, for: 30s }
  - restore: master2
  - expect: { etcd: healthy, members: 3, within: 2m }
  - kill: master3
  - hold: 20s
  - hold: { api: reachable, for: 30s }
  - expect: { node: master3, is: not-ready, within: 90s }
  - start: master3
  - expect: { nodes: ready, within: 2m }
