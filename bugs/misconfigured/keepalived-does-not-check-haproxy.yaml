# mistake: keepalived does not check HAProxy, so the address stays on a balancer without it
# report: [cookeem/kubeadm-ha#63](https://github.com/cookeem/kubeadm-ha/pull/63) (similar: keepalived checks the API server, but not the proxy, which is nginx)
# scenario: two-balancers
# twin: parts/healthy-keepalived.yaml
# cause: track_script|vrrp_script|track_process|keepalived.*(no|not|never|without) .*(check|track|watch|monitor)
extends: stacked-3-vip
load-balancer: { keepalived: parts/keepalived-without-check.conf }
