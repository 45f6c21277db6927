# yaml-language-server: $schema=../schema/topology.json
#
# Three masters with stacked etcd behind one HAProxy.
# Survives the loss of one master, but not of the load balancer.
name: stacked-3
machines:
  balancer: { role: balancer, ip: 172.27.11.200, memory: 256MiB, cpus: 1 }
  master1:  { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
  master2:  { role: master, ip: 172.27.11.20, memory: 2GiB, cpus: 2 }
  master3:  { role: master, ip: 172.27.11.30, memory: 2GiB, cpus: 2 }
load-balancer:
  check: tcp
  fall: 3
  rise: 2
  balance: roundrobin
  retries: 2
  connect-timeout: 3s
  client-timeout: 5s
  server-timeout: 5s
