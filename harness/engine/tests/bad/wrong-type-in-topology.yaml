network: 172.27.11.0
kubernetes: 1.34.3
load-balancer: readyz
machines:
  - name: master1
    role: master
