# Run with: quorate explore bugs/hunt/strict.yaml --for 20m
name: strict
description: Exploration is expected to fail, because a Service keeps routing to the pods on a lost worker until the node is NotReady.
topology:
  extends: single
  machines:
    worker1: { role: worker }
    worker2: { role: worker }
workload: web
always:
  - http: { url: "http://web.default.svc/", from: master1, error-rate-below: 2% }
steps:
  - expect: { deployment: web, pods: 4, within: 5m }
