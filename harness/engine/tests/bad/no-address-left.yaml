name: crowded
network: 172.27.11.0/29
machines:
  balancer: { role: balancer }
  master1: { role: master }
  master2: { role: master }
  master3: { role: master }
  master4: { role: master }
  master5: { role: master }
