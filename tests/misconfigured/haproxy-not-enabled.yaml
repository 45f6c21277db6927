# mistake: HAProxy is not enabled at boot
# area: Load balancers
# report: [vmware-archive/photon-controller#98](https://github.com/vmware-archive/photon-controller/issues/98)
# scenario: balancer-lost
# twin: stacked-3
# cause: haproxy.*(disabled|not enabled|at boot)|enable haproxy
extends: stacked-3
workload:
  - sh-cgi
  - command: ssh -F "$SSH_CONFIG" balancer sudo systemctl disable haproxy
