# mistake: HAProxy also listens on an address that was added by hand, and is gone after a reboot
# report: [opnsense/core#5632](https://github.com/opnsense/core/issues/5632) (similar: on OPNsense, and the address is a virtual one)
# scenario: balancer-lost
# twin: stacked-3
# cause: cannot bind|cannot assign requested address|nonlocal_bind|\.222:8404
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/add-listener.sh balancer
