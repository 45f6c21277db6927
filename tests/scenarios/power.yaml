# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: power
description: |
  Shuts down one master cleanly, then starts it again.

  A failure means that planned maintenance of a single master is unsafe: the API was unavailable for
  too long, or the master did not become Ready again.
topology: stacked-3
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - stop: one-master
  - expect: { node: chosen, is: not-ready, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 2m }
  - expect: { etcd: healthy, within: 1m }
