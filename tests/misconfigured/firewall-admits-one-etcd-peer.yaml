# mistake: A firewall blocks etcd traffic between master2 and master3
# area: etcd
# report: [k3s-io/k3s#5905](https://github.com/k3s-io/k3s/issues/5905) (similar: port 2380 is blocked, but already while joining)
# scenario: kill-each-master
# twin: stacked-3
# cause: (firewall|iptables|drop|block).*2380|2380.*(firewall|iptables|drop|block)|master[23].*(cannot|not) reach.*master[23]
# check: members cannot reach each other
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/lead-etcd.sh master1
  - command: parts/on.sh parts/install-firewall.sh master2 master3
