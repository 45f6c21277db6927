name: x
topology: stacked-3
steps:
  - isolate: others
  - partition: { on: machines }
  - partition: { on: master1, from: [master1, master2] }
  - partition: { on: masters, from: other-masters }
  - partition: { on: master1, from: etcd-leader }
  - partition: { on: master1, direction: inwards }
  - partition: { from: master1 }
  - block: { on: master1, ports: [] }
  - block: { on: master1, ports: [0, http] }
  - slow: { on: master1 }
  - slow: { on: master1, rate: 1MiB, loss: 101% }
  - fill-disk: { on: balancer }
  - fill-disk: { on: master1, leave: 0 }
  - slow-disk: { on: master1 }
  - wipe: balancer
  - skew-clock: { on: master1, by: 5 }
  - skew-clock: { on: master1, by: -soon }
  - restor: master1
  - stop-service: { on: master1, service: my unit }
  - expire: { on: master1, certificate: kubelet }
  - stress-memory: { on: master1, leave: 32MiB }
  - fill-disk: { on: node-of app=redis }
  - slow-disk: { rate: 1MiB }
