# yaml-language-server: $schema=../../scenarios/schema/topology.json
name: patroni
extends: single
machines:
  worker1: { role: worker, ip: 172.27.11.60, memory: 1GiB, cpus: 1 }
  worker2: { role: worker, ip: 172.27.11.70, memory: 1GiB, cpus: 1 }
images: [patroni:debian] # ./image.sh builds it
# With its usual 5 s, the balancer would cut off a `kubectl exec` that is silent for a moment.
load-balancer: { client-timeout: 1m, server-timeout: 1m }
