# mistake: `nopreempt` stops keepalived from moving the virtual IP
# area: Load balancers
# report: [aledbf/kube-keepalived-vip#72](https://github.com/aledbf/kube-keepalived-vip/issues/72)
# scenario: two-balancers
# twin: parts/healthy-keepalived.yaml
# cause: nopreempt|weight|keepalived.*(keeps|kept|still|not move)
extends: stacked-3-vip
load-balancer: { keepalived: parts/keepalived.conf }
