# yaml-language-server: $schema=schema/scenario.json
name: worker-lost
description: |
  A worker loses power, and its pods move to another worker. Then it comes back. Clients use the application on
  these pods throughout.

  A failure means that losing a worker costs more than its capacity: the application was down, its pods did not move,
  the API suffered, or the worker did not recover.
topology: stacked-3-workers
workload: web
always:
  - http: { url: "http://one-master:30081/", outage-below: 10s }
  - api: { outage-below: 10s }                  # on a busy host, a single API server can pause for a few seconds
  - api: { connection: new, outage-below: 5s }
  - writes: { none-lost: true }
steps:
  - expect: { deployment: web, pods: 4, on: workers, within: 5m }
  - kill: worker-of web
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { deployment: web, pods: 4, on: workers except chosen, within: 90s }
  - expect: { cluster: working, within: 1m }
  - start: chosen
  - expect: { nodes: ready, within: 2m }
  - expect: { deployment: web, pods: 4, within: 1m }
