name: bad-client-hosts
topology: stacked-3-workers
clients:
  pod: { redis: "redis://db-0.db.default.svc", from: workers }
  short: { redis: "redis://sh-cgi.svc", from: workers }
steps:
  - hold: 1s
