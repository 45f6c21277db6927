# The healthy twin of the clusters in which a Kubernetes component connects only to master1.
extends: stacked-3
workload:
  - sh-cgi
  - { command: ./on.sh ./correct-clients.sh master1 master2 master3, within: 8m }
