# mistake: The routes to other nodes' pods are lost on reboot
# area: Networking and DNS
# report: [kubernetes/kubernetes#36440](https://github.com/kubernetes/kubernetes/issues/36440)
# scenario: kill-each-master
# twin: stacked-3
# cause: pod-routes|routes? (to|for) (the )?(pod|10\.244)|missing route
# check: routes may not be restored
extends: stacked-3
workload:
  - sh-cgi
  - command: ssh -F "$SSH_CONFIG" master1 sudo systemctl disable pod-routes
