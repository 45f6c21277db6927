# yaml-language-server: $schema=../schema/topology.json
#
# Two masters behind one HAProxy, with etcd on three dedicated machines.
# Survives the loss of one master and one etcd machine, but not of the load balancer.
name: external-etcd
machines:
  balancer: { role: balancer, ip: 172.27.11.200, memory: 256MiB, cpus: 1 }
  etcd1:    { role: etcd, ip: 172.27.11.110, memory: 1GiB, cpus: 1 }
  etcd2:    { role: etcd, ip: 172.27.11.120, memory: 1GiB, cpus: 1 }
  etcd3:    { role: etcd, ip: 172.27.11.130, memory: 1GiB, cpus: 1 }
  master1:  { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
  master2:  { role: master, ip: 172.27.11.20, memory: 2GiB, cpus: 2 }
