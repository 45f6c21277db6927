# mistake: HAProxy binds a manually added address that is lost on reboot
# area: Load balancers
# report: [opnsense/core#5632](https://github.com/opnsense/core/issues/5632) (similar: a virtual IP on OPNsense)
# scenario: balancer-lost
# twin: stacked-3
# cause: cannot bind|cannot assign requested address|nonlocal_bind|\.222:8404
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/add-listener.sh balancer
