# mistake: etcd runs on only two masters
# area: etcd
# report: [kubernetes/website#31553](https://github.com/kubernetes/website/issues/31553)
# scenario: kill-each-master
# twin: stacked-3
# cause: (2|two) (voting |etcd )*members|(quorum|majority).*1 of 2
extends: single
machines:
  master2: { role: master, ip: 172.27.11.20, memory: 2GiB, cpus: 2 }
