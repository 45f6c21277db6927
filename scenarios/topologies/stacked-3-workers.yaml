# yaml-language-server: $schema=../schema/topology.json
#
# stacked-3 with two workers.
# Survives the loss of one master and one worker. By default, a lost worker's pods are evicted after five minutes.
name: stacked-3-workers
extends: stacked-3
machines:
  worker1:  { role: worker, ip: 172.27.11.60, memory: 1GiB, cpus: 1 }
  worker2:  { role: worker, ip: 172.27.11.70, memory: 1GiB, cpus: 1 }
