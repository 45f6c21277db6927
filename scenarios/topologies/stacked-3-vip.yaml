# yaml-language-server: $schema=../schema/topology.json
#
# stacked-3 with two load balancers. keepalived keeps the virtual IP on a healthy one.
# Survives the loss of one master and one load balancer.
name: stacked-3-vip
virtual-ip: 172.27.11.200
machines:
  balancer1: { role: balancer, ip: 172.27.11.201, memory: 256MiB, cpus: 1 }
  balancer2: { role: balancer, ip: 172.27.11.202, memory: 256MiB, cpus: 1 }
  master1:   { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
  master2:   { role: master, ip: 172.27.11.20, memory: 2GiB, cpus: 2 }
  master3:   { role: master, ip: 172.27.11.30, memory: 2GiB, cpus: 2 }
