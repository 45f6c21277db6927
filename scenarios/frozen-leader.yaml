# yaml-language-server: $schema=schema/scenario.json
name: frozen-leader
description: |
  The master with the etcd leader freezes until all its leases have expired, then continues as if nothing had
  happened.

  A failure means that a host that stalls takes the cluster down, or that the master still believes it is the leader
  when it wakes up. Slow storage, live migration and VM snapshots cause such stalls.
topology: stacked-3
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 30s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - pause: etcd-leader
  - expect: { node: chosen, is: not-ready, within: 2m }
  - expect: { cluster: working, within: 90s }
  - restore: chosen
  - expect: { nodes: ready, within: 2m }
  - expect: { etcd: healthy, within: 1m }
