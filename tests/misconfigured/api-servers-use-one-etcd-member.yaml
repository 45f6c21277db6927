# mistake: All API servers connect only to the first master's etcd member
# area: Control plane
# report: [scality/metalk8s#2080](https://github.com/scality/metalk8s/issues/2080) (similar: the flag lists only the local member; kubernetes/kubernetes#75765 shows the symptom)
# scenario: kill-each-master
# twin: parts/healthy-clients.yaml
# cause: etcd-servers|api.?servers?.*(only|all|connect|talk|use).*(etcd.*master1|master1.*etcd|\.10:2379)
extends: stacked-3
workload:
  - sh-cgi
  - { command: parts/on.sh parts/point-api-server.sh master2 master3, within: 8m }
