name: x
topology: stacked-3-workers
steps:
  - kill: node-of
  - kill: "node-of app: db"
  - kill: node-of app=db in Shop
  - kill: holder-of a/b/c
  - kill: worker1 except worker2
  - kill: workers except nodes
  - expect: { object: db, has: Ready, within: 1m }
  - expect: { object: shop/cluster/db, has: jsonpath=.status.phase=Running, within: 1m }
  - expect: { http: "master1:30080", within: 1m }
  - expect: { http: { url: "https://master1/", connection: reused }, within: 1m }
  - expect: { command: "true", on: node-of app=db, within: 1m }
