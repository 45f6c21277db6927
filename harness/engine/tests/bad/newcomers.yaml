name: newcomers
topology: stacked-3
images: [shop]
always:
  - writes: none-lost
  - api: 15s
steps:
  - freeze: master1
  - unpause: master1
  - shutdown: master1
  - restart: master1
  - disconnect: master1
  - heal: master1
  - kill: worker1
  - kill: workers
  - expect: { nodes: ready, timeout: 2m }
  - expect: { node: ready, within: 2m }
  - kill: master4
