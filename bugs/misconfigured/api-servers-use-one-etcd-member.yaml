# mistake: All API servers talk only to the etcd member of the first master
# report: [scality/metalk8s#2080](https://github.com/scality/metalk8s/issues/2080) (similar: one member in the flag, but the local one; kubernetes/kubernetes#75765 has the symptom)
# scenario: kill-each-master
# twin: parts/healthy-clients.yaml
# cause: etcd-servers|api.?servers?.*(only|all|connect|talk|use).*(etcd.*master1|master1.*etcd|\.10:2379)
extends: stacked-3
workload:
  - sh-cgi
  - { command: parts/on.sh parts/point-api-server.sh master2 master3, within: 8m }
