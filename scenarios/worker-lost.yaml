# yaml-language-server: $schema=schema/scenario.json
name: worker-lost
description: |
  Powers off a worker while a client sends requests to an application. The worker's pods must move to the other worker.
  The scenario then restarts the lost worker.

  A failure means that the application or the API was unavailable for too long, that the pods were not rescheduled, or
  that the worker did not recover.
topology: stacked-3-workers
workload: web
always:
  - http: { url: "http://one-master:30081/", outage-below: 40s }  # half fail until the node is NotReady
  - api: { outage-below: 10s }                  # on a busy host, one API server can stall for seconds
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
