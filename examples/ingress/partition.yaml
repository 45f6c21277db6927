# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: shop-partition
description: The node that announces the address of the shop is cut off from the other machines, but not from clients.
topology: ./hardened.yaml
always:
  - http: { ingress: shop, path: /, insecure: true, outage-below: 15s }
steps:
  - partition: { on: holder-of ingress/shop, from: others }
  - expect: { node: chosen, is: not-ready, within: 2m }
  - hold: 20s
  - restore: chosen
  - expect: { cluster: working, within: 5m }
