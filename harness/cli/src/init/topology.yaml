# The cluster that your scenarios break. Make it look like the one that you run. Everything you leave out has a default.
name: replica
machines:
  balancer: { role: balancer }
  master1:  { role: master }        # also: ip, memory, cpus, labels, taints
  master2:  { role: master }
  master3:  { role: master }
# kubernetes: { version: "1.34" }   # in CI, QUORATE_KUBERNETES_VERSION in the workflow overrides this
load-balancer:                      # how the balancer checks the API servers; or `haproxy: FILE` with your own configuration
  check: tcp
  fall: 3
  rise: 2
# workload: [../../deploy]          # your manifests, Kustomize directories and Helm charts, instead of the DaemonSet sh-cgi
