name: x
topology:
  network: 172.27.11.0/24
  machines:
    balancer: { role: balancer, ip: 172.27.11.200, memory: 256MiB, cpus: 1 }
    etcd: { role: etcd, ip: 172.27.11.50, memory: 1GiB, cpus: 1 }
    etcd1: { role: etcd, ip: 172.27.11.51, memory: 256MiB, cpus: 1 }
    etcd2: { role: etcd, ip: 172.27.11.52, memory: 1GiB, cpus: 1 }
    master1: { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
steps: [{ hold: 1s }]
