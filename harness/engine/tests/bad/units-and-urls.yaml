name: units-and-urls
topology: stacked-3
always:
  - http: { url: "http://admin@master1:30080/", outage-below: 5s }
  - api: { outage-below: 5s }
    except: { during: [any-fault, start-up] }
steps:
  - stop-service: { service: ssh, on: master1 }
  - expect: { daemonset: sh-cgi, namespace: default, pods: one-per-node, within: 1m }
