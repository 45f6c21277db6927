name: x
topology:
  extends: elsewhere
  domian: x
  load-balancer: { check: readyx }
  machines:
    master2: { memory: 4GB }
    worker1: { role: workr, ip: 172.27.11.40, memory: 1GiB, cpus: 1 }
steps:
  - hold: 30
  - kill: etcd-leadr
