name: x
topology: stacked-3
steps:
  - kill: minorty
  - kill: Etcd_Leadr
  - kill: chosn
  - kill: master
  - kill: master4
  - kill: leader
  - kill: master1, master2
  - kill: [master1, minorty]
  - kill: [master1, mastr2]
  - expect: { node: chosn, is: ready, within: 1m }
  - expect: { api: { is: reachable, on: mastrs }, within: 1m }
  - partition: { on: master1, from: other-mastrs }
  - partition: { on: workers }
  - stop-service: { service: kubelet, on: worker }
  - expect: { node: masters, is: ready, within: 1m }
  - expect: { node: [master1, master2], is: ready, within: 1m }
