# yaml-language-server: $schema=../schema/topology.json
#
# Three masters that each run HAProxy on port 8443. keepalived moves the virtual IP between them.
# Survives the loss of one master.
name: stacked-3-vip-on-masters
virtual-ip: 172.27.11.200
machines:
  master1: { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
  master2: { role: master, ip: 172.27.11.20, memory: 2GiB, cpus: 2 }
  master3: { role: master, ip: 172.27.11.30, memory: 2GiB, cpus: 2 }
