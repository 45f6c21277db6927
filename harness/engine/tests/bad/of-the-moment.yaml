name: of-the-moment
topology: stacked-3
always:
  - { lease: kube-scheduler, is: moved }
  - writes: present
  - not: { api: { is: balanced, on: master1 } }
steps:
  - expect: { node: victim, is: ready, within: 1m }
  - block: { on: master1, ports: [2379-2380] }
  - kill: [master1, worker1]
