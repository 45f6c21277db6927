network: 172.27.11.0
kubernetes: 1.20.2
load-balancer: readyz
domain: Example.COM
machines:
  - name: master1
    role: master
