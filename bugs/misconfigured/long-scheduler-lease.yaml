# mistake: The lease of the scheduler lasts five minutes, so no other one takes over in time
# report: [canonical/microk8s#2203](https://github.com/canonical/microk8s/pull/2203) (similar: a longer lease against restarts; hashicorp/vault-helm#743 has the slow takeover)
# scenario: kill-each-master
# twin: stacked-3
# cause: leader-elect-lease-duration|scheduler.*lease.*(duration|300 ?s|5 ?m|five minutes)|lease.*scheduler.*(duration|300 ?s|5 ?m|five minutes)
extends: stacked-3
kubernetes:
  kubeadm:
    - scheduler: { extraArgs: { leader-elect-lease-duration: 300s, leader-elect-renew-deadline: 240s } }
