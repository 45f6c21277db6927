network: 172.27.11.0/24
machines:
  balancer: { role: balancer, ip: 172.27.11.200, memory: 256, cpus: 1 }
  master1: { role: master, ip: 172.27.11.10, memory: 2GB, cpus: 2 }
  master2: { role: master, ip: 172.27.11.20, memory: -1GiB, cpus: 2 }
  master3: { role: master, ip: 172.27.11.30, memory: 0GiB, cpus: 2 }
