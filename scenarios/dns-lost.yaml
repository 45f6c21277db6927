# yaml-language-server: $schema=schema/scenario.json
name: dns-lost
description: |
  Powers off the node that runs the most cluster DNS pods, then restarts it. If DNS has pods on two nodes, names resolve
  again as soon as Kubernetes detects the loss, after about 50 seconds.

  A failure means that all DNS pods were on the lost node, which is how kubeadm leaves a new cluster. Name resolution
  then fails for about six minutes, until the pods are rescheduled. To spread the pods, run this command once after all
  nodes have joined: kubectl -n kube-system rollout restart deployment coredns
topology: stacked-3
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { dns: resolves, within: 1m }
  - kill: dns-master
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { dns: resolves, within: 30s }
  - expect: { cluster: working, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
  - expect: { dns: resolves, within: 2m }
