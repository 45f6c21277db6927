name: x
topology: stacked-3
steps:
  - stop-service: { service: haproxy, on: master1 }
  - stop-service: { service: etcd, on: balancer }
  - stop-service: { service: kubelet, on: [master1, balancer] }
