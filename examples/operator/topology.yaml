# yaml-language-server: $schema=../../scenarios/schema/topology.json
name: operator
extends: single
machines:
  worker1: { role: worker, ip: 172.27.11.60, memory: 1GiB, cpus: 1 }
  worker2: { role: worker, ip: 172.27.11.70, memory: 1GiB, cpus: 1 }
images: [greeter:dev] # built by ./image.sh
