# mistake: kube-proxy connects only to the first master
# area: Networking and DNS
# report: [kubernetes/kubernetes#77903](https://github.com/kubernetes/kubernetes/issues/77903)
# scenario: kill-each-master
# twin: stacked-3
# cause: kube-proxy
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/point-kube-proxy.sh
