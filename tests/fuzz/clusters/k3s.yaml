name: edge
allow-disruption: false
distribution: k3s
api: masters
network: 192.168.0.0/16
machines:
  a: { role: &role master, ip: 192.168.0.1, ssh: "root@a" }
  b: { role: *role, ip: 192.168.0.2, ssh: 'root@b' }
  c: { role: *role, ip: 192.168.0.3, ssh: root@c }
  d: { role: etcd, ip: 192.168.0.4, ssh: root@d }
