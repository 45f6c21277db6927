# yaml-language-server: $schema=schema/scenario.json
name: balancers-on-masters
description: |
  Tests a virtual IP that the masters share. First stops only the API server on the master that holds the IP, then
  powers off the holder.

  A failure in the first part means that the IP stays on a master that neither serves nor forwards requests. A failure
  in the second part means that the IP does not move to another master.
topology: stacked-3-vip-on-masters
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 25s }  # kube-vip's Lease lasts 15 s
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
