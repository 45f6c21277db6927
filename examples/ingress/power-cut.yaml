# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: shop-power-cut
description: The node that announces the address of the shop loses power.
topology: ./hardened.yaml
always:
  - http: { ingress: shop, path: /, insecure: true, outage-below: 15s }
steps:
  - kill: holder-of ingress/shop
  - expect: { node: chosen, is: not-ready, within: 2m }
  - hold: 20s
  - start: chosen
  - expect: { cluster: working, within: 5m }
