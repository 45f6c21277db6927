network: 172.27.11.0/24
machines:
  balancer: { role: balancer, ip: 172.27.11.200, memory: 256MiB, cpus: 1 }
  master1: { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
  master2: { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
  master3: { role: master, ip: 172.27.11.30, memory: 2GiB, cpus: 2 }
