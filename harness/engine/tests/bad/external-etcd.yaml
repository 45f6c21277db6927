name: x
topology:
  network: 172.27.11.0/24
  machines:
    balancer: { role: balancer, ip: 172.27.11.200, memory: 256MiB, cpus: 1 }
    etcd1: { role: etcd, ip: 172.27.11.51, memory: 1GiB, cpus: 1 }
    etcd2: { role: etcd, ip: 172.27.11.52, memory: 1GiB, cpus: 1 }
    master1: { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
steps:
  - expect: { etcd: healthy, members: 3, within: 1m }
  - expect: { node: etcd1, is: ready, within: 1m }
  - stop-service: { service: etcd, on: masters }
  - stop-service: { service: kube-apiserver, on: etcd }
  - stop-service: { service: kubelet, on: [etcd1, balancer] }
  - stop-service: { service: kube-apiserver, on: etcd-leader }
  - stop-service: { service: etcd, on: one-master }
  - expect: { deployment: web, pods: 0, on: [etcd1, master1], within: 1m }
  - expect: { deployment: web, pods: 2, on: minority, within: 1m }
