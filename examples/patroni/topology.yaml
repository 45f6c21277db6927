# yaml-language-server: $schema=../../scenarios/schema/topology.json
name: patroni
extends: single
machines:
  worker1: { role: worker, ip: 172.27.11.60, memory: 1GiB, cpus: 1 }
  worker2: { role: worker, ip: 172.27.11.70, memory: 1GiB, cpus: 1 }
images: [patroni:debian] # built by ./image.sh
# The default timeout of 5 s would close a briefly idle `kubectl exec`.
load-balancer: { client-timeout: 1m, server-timeout: 1m }
