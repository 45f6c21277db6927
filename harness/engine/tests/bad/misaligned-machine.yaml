network: 172.27.11.0/24
machines:
  balancer:
  role: balancer
  ip: 172.27.11.200
