apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: {{ address }}
nodeRegistration:
  name: "{{ node }}"
  criSocket: {{ cri_socket }}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v{{ version }}
etcd:
  local:
    imageTag: {{ etcd_tag }}
    # kubeadm derives the remaining flags from the node's name and address.
    extraArgs:
    - name: initial-cluster
      value: {{ initial_cluster }}
    - name: initial-cluster-state
      value: new
