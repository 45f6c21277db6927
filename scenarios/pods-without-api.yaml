# yaml-language-server: $schema=schema/scenario.json
name: pods-without-api
description: |
  Stops etcd on all masters, which takes down the API. Pods on different nodes must still reach each other.

  A failure means that an API outage also takes down your applications. Check how your network plugin behaves when it
  cannot reach the API.
topology: stacked-3
always:
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { daemonset: sh-cgi, pods: one-per-node, within: 2m }
  - expect: { pods: connected, of: sh-cgi, within: 1m }
  - stop-service: { service: etcd, on: masters }
  - expect: { api: unreachable, within: 1m }
  - hold: { pods: connected, of: sh-cgi, for: 1m }
  - restore: masters
  - expect: { api: reachable, within: 5m }
  - expect: { etcd: healthy, within: 3m }
  - expect: { nodes: ready, within: 3m }
  - expect: { pods: connected, of: sh-cgi, within: 1m }
