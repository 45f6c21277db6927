name: virtual-ip
topology:
  extends: stacked-3
  virtual-ip: 172.27.11.10
always:
  - virtual-ip: held
steps:
  - expect: { nodes: ready, within: 5m }
