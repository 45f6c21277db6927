# yaml-language-server: $schema=../schema/topology.json
#
# Three masters and two workers in Kubespray's layout: each worker reaches the API through a local nginx, and each
# master uses its own API server. Survives the loss of one master and one worker.
name: stacked-3-local-balancers
machines:
  master1: { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
  master2: { role: master, ip: 172.27.11.20, memory: 2GiB, cpus: 2 }
  master3: { role: master, ip: 172.27.11.30, memory: 2GiB, cpus: 2 }
  worker1: { role: worker, ip: 172.27.11.60, memory: 1GiB, cpus: 1 }
  worker2: { role: worker, ip: 172.27.11.70, memory: 1GiB, cpus: 1 }
load-balancer:
  on: workers
