extends: single
machines:
  balancer: { labels: { zone: a } }
  master1:
    labels: { "my zone": a, disk: [ssd] }
    taints: [dedicated=db, "db:NoExecute"]
