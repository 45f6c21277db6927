extends: staked-3
domian: x
network: 172.27.11.10/24
load-balancer: { check: readyx }
machines:
  master2: { memory: 4GB }
