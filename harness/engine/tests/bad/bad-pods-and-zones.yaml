name: bad-pods-and-zones
topology:
  extends: stacked-3-workers
  machines:
    worker1: { labels: { zone: a } }
steps:
  - reboot: nodes with zone=b
  - reboot: masters with zone=a
  - reboot: workers with zone=a except worker1
  - reboot: node-of $(echo master1 as nothing except this) as victim
  - block: { ports: [80] }
  - pause: { pods: "app: db" }
  - pause: app=db
  - kill-pod: $(./primary.sh)
  - kill: zone-of app=db
