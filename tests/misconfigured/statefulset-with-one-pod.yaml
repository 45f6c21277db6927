# mistake: A StatefulSet has one pod, which stays Terminating on a dead node
# area: Workloads
# report: [kubernetes/kubernetes#54368](https://github.com/kubernetes/kubernetes/issues/54368)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: shop-0.*terminating|statefulset.*(replace|terminating)
extends: stacked-3
workload:
  - sh-cgi
  - parts/shop.yaml
