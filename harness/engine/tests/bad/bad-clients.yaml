name: bad-clients
topology: stacked-3-workers
clients:
  real: { postgres: "postgres://app@db.example.com/app" }
  service: { redis: "redis://cache.default.svc" }
  typo: { redis: "redis://sh-gci.default.svc", password: { secret: cache }, from: workers }
  port: { redis: "redis://sh-cgi.default.svc", from: workers }
  sentinel: { redis: "redis://master1:26379" }
  outside: { redis: "redis://master1:26379", sentinel: db }
  url: { postgres: "mysql://db.default.svc", from: one-worker }
  command: { command: cat, from: workers, rate: 0 }
always:
  - writes: { of: servise, none-lost: true }
  - writes: { of: service, latency-p99-below: 1s }
steps:
  - expect: { writes: { of: shop, is: acknowledged }, within: 1m }
