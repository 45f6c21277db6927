# mistake: The scheduler's Lease lasts five minutes, which delays failover
# area: Control plane
# report: [canonical/microk8s#2203](https://github.com/canonical/microk8s/pull/2203) (similar: a longer Lease to avoid restarts; hashicorp/vault-helm#743 shows the slow failover)
# scenario: kill-each-master
# twin: stacked-3
# cause: leader-elect-lease-duration|scheduler.*lease.*(duration|300 ?s|5 ?m|five minutes)|lease.*scheduler.*(duration|300 ?s|5 ?m|five minutes)
extends: stacked-3
kubernetes:
  kubeadm:
    - scheduler: { extraArgs: { leader-elect-lease-duration: 300s, leader-elect-renew-deadline: 240s } }
