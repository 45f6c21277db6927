# yaml-language-server: $schema=../schema/topology.json
#
# Five masters with stacked etcd behind one HAProxy.
# Survives the loss of two masters at once, but not of the load balancer.
name: stacked-5
extends: stacked-3
machines:
  master4:  { role: master, ip: 172.27.11.40, memory: 2GiB, cpus: 2 }
  master5:  { role: master, ip: 172.27.11.50, memory: 2GiB, cpus: 2 }
