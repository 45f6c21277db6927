# One master and two workers. Pods are evicted from an unreachable worker after 30 s.
extends: single
machines:
  worker1: { role: worker, ip: 172.27.11.60, memory: 1GiB, cpus: 1 }
  worker2: { role: worker, ip: 172.27.11.70, memory: 1GiB, cpus: 1 }
kubernetes:
  kubeadm:
    apiServer:
      extraArgs: { default-unreachable-toleration-seconds: "30" }
