# The cluster that your scenarios break. Make it look like the one that you run. Everything you leave out has a default.
name: cluster
machines:
  balancer: { role: balancer, ip: 172.27.11.200, memory: 256MiB, cpus: 1 }
  master1:  { role: master, ip: 172.27.11.10, memory: 2GiB, cpus: 2 }
  master2:  { role: master, ip: 172.27.11.20, memory: 2GiB, cpus: 2 }
  master3:  { role: master, ip: 172.27.11.30, memory: 2GiB, cpus: 2 }
# kubernetes: { version: "1.34" }   # default: 1.37, or 1.34 or 1.20.2 if it cannot be downloaded
load-balancer:                      # how the balancer checks the API servers; or `haproxy: FILE` with your own configuration
  check: tcp
  fall: 3
  rise: 2
# workload: [../../deploy]          # your manifests, Kustomize folders and Helm charts, instead of the DaemonSet sh-cgi
