# mistake: All controller managers connect only to the first master
# area: Control plane
# report: [labring/sealos#5614](https://github.com/labring/sealos/issues/5614)
# scenario: kill-each-master
# twin: parts/healthy-clients.yaml
# cause: controller-manager\.conf|controller.manager.*(connect|talk|use|dial).*(master1|\.10:6443)
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/point-controller-manager.sh master2 master3
