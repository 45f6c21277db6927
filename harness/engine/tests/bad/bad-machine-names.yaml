network: 172.27.11.0/24
machines:
  balancer: { role: balancer, ip: 172.27.11.200, memory: 256MiB, cpus: 1 }
  Master1: { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
  mästare: { role: master, ip: 172.27.11.20, memory: 2GiB, cpus: 2 }
  masters: { role: master, ip: 172.27.11.30, memory: 2GiB, cpus: 2 }
  -a: { role: master, ip: 172.27.11.40, memory: 2GiB, cpus: 2 }
