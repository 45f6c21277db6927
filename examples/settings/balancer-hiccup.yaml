name: balancer-hiccup
description: The balancer loses its network for a moment. It should not give up on masters that are healthy.
topology: stacked-3-readyz
steps:
  - isolate: balancer
  - hold: 4s
  - restore: balancer
  - hold: 10s
