# mistake: A local volume ties a Deployment to one node
# area: Workloads
# report: [rancher/local-path-provisioner#356](https://github.com/rancher/local-path-provisioner/issues/356) (same setup; rancher/local-path-provisioner#31 shows the symptom)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: volume.*(node.affinity|master1)|(claim|pvc).*gallery-cache|gallery-cache.*master1
extends: stacked-3
workload:
  - sh-cgi
  - parts/gallery.yaml
