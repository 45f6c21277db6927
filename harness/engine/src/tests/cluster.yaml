# The fake cluster's topology, with enough machines and workloads to exercise every check.
name: scripted
extends: stacked-3-vip
workload: ./workload.yaml
machines:
  worker1: { role: worker, ip: 172.27.11.40, memory: 1GiB, cpus: 1 }
  worker2: { role: worker, ip: 172.27.11.50, memory: 1GiB, cpus: 1 }
