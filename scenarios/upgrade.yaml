# yaml-language-server: $schema=schema/scenario.json
name: upgrade
description: |
  Kubernetes is upgraded on three masters, one after the other, while clients read and write. The cluster starts with the
  minor release before the one that the run asks for.

  The report says how many requests failed while each master was upgraded.
topology: stacked-3
always:
  - api: { outage-below: 3m }                    # open connections hang while their master has no etcd
  - api: { connection: new, outage-below: 20s }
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
