# mistake: etcd has a fourth member that was never started
# area: etcd
# report: [k3s-io/k3s#11231](https://github.com/k3s-io/k3s/issues/11231)
# scenario: kill-each-master
# twin: stacked-3
# cause: (4|four) (voting |etcd )*members|fourth member|unstarted|never started|\.40:2380
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/add-absent-member.sh master1
