name: node-dies
description: Powers off a master. Kubernetes keeps routing traffic to its pods until the node is NotReady.
topology: stacked-3
steps:
  - kill: one-master
  - expect: { node: chosen, is: not-ready, within: 2m }
