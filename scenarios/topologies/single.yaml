# yaml-language-server: $schema=../schema/topology.json
#
# One master behind one HAProxy. Not highly available, but the fastest topology to start.
name: single
machines:
  balancer: { role: balancer, ip: 172.27.11.200, memory: 256MiB, cpus: 1 }
  master1:  { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
