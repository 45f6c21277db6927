# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: readyz
description: |
  Stops etcd on one master, and later powers off another, behind a load balancer that checks
  /readyz. Once the health check has detected each fault, every request must succeed.

  A failure means that the load balancer keeps routing requests to an API server that cannot serve them. With
  a TCP check, as in the stacked-3 topology, a third of all requests fail while one master's etcd is down.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until the load balancer closes them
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
