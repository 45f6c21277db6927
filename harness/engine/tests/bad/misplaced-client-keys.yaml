name: misplaced-client-keys
topology: stacked-3-workers
clients:
  db: { redis: "redis://db.default.svc", from: workers }
always:
  - { http: "http://master1/", outage-below: 5s }
  - http: { url: "http://master1/", headers: { "a b": c }, rate: 1, outage-below: 1s }
  - writes: { of: db, from: master1, none-lost: true }
steps:
  - stop-service: { service: apiserver, on: master1 }
  - expect: { writes: stopped, of: db, on: worker1, within: 1m }
  - expect: { api: reachable, on: master1, within: 1m }
