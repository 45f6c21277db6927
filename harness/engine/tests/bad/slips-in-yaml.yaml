name: slips-in-yaml
topology: stacked-3
always:
  - expect: { nodes: ready }
  - http: { url: "https://shop.example.com/", outage-below: 10s }
steps:
  - expect: {nodes:ready, within: 5m}
  - expect:
    nodes: ready
    within: 5m
  - nodes: ready
  - hold: { nodes: ready, within: 5m }
  - fill-disk: master1
  - block: { on: master1, ports: 2379 }
  - hold: { nodes: ready, for: 5s, for: 6s }
  - expect: { http: { url: "http://master1:30080/", outage-below: 5s }, within: 1m }
