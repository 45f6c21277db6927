name: x
topology: stacked-3
steps:
  - kill: mastr2
  - start: [master1, router]
  - expect: { node: balancer, is: ready, within: 1m }
