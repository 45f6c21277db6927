# yaml-language-server: $schema=schema/scenario.json
name: upgrade
description: |
  Upgrades Kubernetes on three masters, one at a time, while clients read and write. By default, the cluster starts one
  minor version below the requested version.

  The report shows how many requests failed during the upgrade of each master.
topology: stacked-3
always:
  - api: { outage-below: 3m }                    # open connections hang while their master's etcd is down
  - api: { connection: new, outage-below: 90s }  # a third fail while each master's etcd restarts
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - upgrade: next-master
  - expect: { etcd: healthy, members: 3, within: 1m }
  - upgrade: next-master
  - expect: { etcd: healthy, members: 3, within: 1m }
  - upgrade: next-master
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
