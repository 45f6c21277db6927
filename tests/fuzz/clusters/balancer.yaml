name: my-lab
allow-disruption: true
distribution: kubeadm
api: https://10.0.0.10:6443
api-port: 6444
kubeconfig: admin.conf
network: 10.0.0.0/24
vagrant: .
machines:
  lb: { role: balancer, ip: 10.0.0.10, vagrant: lb }
  master1: { role: master, ip: 10.0.0.11, vagrant: k8s-1 }
  master2: { role: control-plane, ip: 10.0.0.12, vagrant: k8s-2 }
  master3:
    role: master
    ip: 10.0.0.13
    ssh: root@10.0.0.13
    power: { off: virsh destroy m3, on: virsh start m3, state: virsh domstate m3 }
  worker1: { role: worker, ip: 10.0.0.21, ssh: root@10.0.0.21 }
