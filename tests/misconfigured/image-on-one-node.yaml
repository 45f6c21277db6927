# mistake: A pod's image exists on only one node
# area: Workloads
# report: [kubernetes-sigs/lws#495](https://github.com/kubernetes-sigs/lws/issues/495) (a local image and the same error, without a lost node)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: ErrImageNeverPull|pull.?policy.*never|image.*(not present|only on master1|missing)
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/tag-image.sh master1
  - command: kubectl apply --filename parts/reports.yaml && kubectl --namespace default rollout status deployment reports --timeout 3m
