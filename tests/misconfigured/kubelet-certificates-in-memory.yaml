# mistake: kubelet stores its certificates in /run, which is cleared on reboot
# area: Nodes
# report: [kubernetes/kubernetes#53288](https://github.com/kubernetes/kubernetes/issues/53288)
# scenario: kill-each-master
# twin: stacked-3
# cause: cert-dir|/run/kubernetes|kubelet.*(certificate|client-cert)
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/move-kubelet-certificates.sh master1
