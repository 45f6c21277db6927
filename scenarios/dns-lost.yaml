# yaml-language-server: $schema=schema/scenario.json
name: dns-lost
description: |
  The node that runs the cluster's DNS loses power, and comes back. The DNS has pods on two nodes, so names resolve
  again as soon as Kubernetes has noticed the loss: after about 50 seconds.

  A failure means that the dead node had all pods of the DNS. Applications cannot find each other for about six
  minutes, until Kubernetes starts new pods elsewhere. kubeadm leaves every cluster like this. To spread the pods, run
  this once after all nodes have joined: kubectl -n kube-system rollout restart deployment coredns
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
