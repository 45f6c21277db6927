name: balancer-hiccup
description: Disconnects the load balancer for 4 s. Its health checks should not mark healthy masters as down.
topology: stacked-3-readyz
steps:
  - isolate: balancer
  - hold: 4s
  - restore: balancer
  - hold: 10s
