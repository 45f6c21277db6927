network: 172.27.11.0/24
machines:
  master1: { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
