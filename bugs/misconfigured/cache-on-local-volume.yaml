# mistake: A Deployment keeps its cache on a volume of one node, so its pod cannot move
# report: [rancher/local-path-provisioner#356](https://github.com/rancher/local-path-provisioner/issues/356) (the same situation; rancher/local-path-provisioner#31 has the symptom)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: volume.*(node.affinity|master1)|(claim|pvc).*gallery-cache|gallery-cache.*master1
extends: stacked-3
workload:
  - sh-cgi
  - parts/gallery.yaml
