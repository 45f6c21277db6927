# mistake: keepalived does not check whether HAProxy is running
# area: Load balancers
# report: [cookeem/kubeadm-ha#63](https://github.com/cookeem/kubeadm-ha/pull/63) (similar: keepalived tracks the API server, but not the nginx proxy)
# scenario: two-balancers
# twin: parts/healthy-keepalived.yaml
# cause: track_script|vrrp_script|track_process|keepalived.*(no|not|never|without) .*(check|track|watch|monitor)
extends: stacked-3-vip
load-balancer: { keepalived: parts/keepalived-without-check.conf }
