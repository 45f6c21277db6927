name: words-that-went
topology: stacked-3-workers
clients:
  db: { redis: "redis://db.default.svc", from: workers, writes: 20 }
always:
  - writes: { of: db, pause-below: 10s }
  - watch: { gap-below: 10s }
  - { http: "http://master1/", outage-below: 5s }
  - http: { url: "http://master1/", headers: { "a b": c }, rate: 1, outage-below: 1s }
  - writes: { of: db, from: master1, none-lost: true }
steps:
  - resume: master1
  - start-service: { service: etcd, on: master1 }
  - stop-unit: { unit: cron, on: master1 }
  - stop-service: { service: apiserver, on: master1 }
  - expect: { writes: stopped, of: db, on: worker1, within: 1m }
  - expect: { api: reachable, on: master1, within: 1m }
  - expect: { certificates: valid, for: 300d, within: 1m }
