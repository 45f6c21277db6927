# yaml-language-server: $schema=schema/scenario.json
name: balancers-on-masters
description: |
  The masters share the virtual address of the API. On the master that has it, first only the API server stops. Then the master
  with the address loses power.

  A failure in the first part means that the address stays on a master that cannot serve requests, and does not pass them on
  either. A failure in the second part means that the address does not move.
topology: stacked-3-vip-on-masters
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 25s }  # the lease of kube-vip lasts 15 s
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - stop-service: { service: kube-apiserver, on: vip-holder }
  - hold: 30s
  - expect: { cluster: working, within: 2m }
  - restore: chosen
  - expect: { api: { is: reachable, on: masters }, within: 2m }
  - kill: vip-holder
  - expect: { virtual-ip: held, within: 25s }
  - expect: { writes: acknowledged, within: 30s }
  - expect: { cluster: working, within: 3m }
  - start: chosen
  - expect: { nodes: ready, within: 5m }
