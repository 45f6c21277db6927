name: virtual-address
topology:
  extends: stacked-3
  virtual-address: 172.27.11.10
always:
  - virtual-address: held
steps:
  - expect: { nodes: ready, within: 5m }
