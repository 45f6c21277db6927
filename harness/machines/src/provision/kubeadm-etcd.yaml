apiVersion: kubeadm.k8s.io/{{ api }}
kind: InitConfiguration
localAPIEndpoint:
  advertiseAddress: {{ address }}
nodeRegistration:
  name: {{ node }}
  criSocket: {{ cri_socket }}
---
apiVersion: kubeadm.k8s.io/{{ api }}
kind: ClusterConfiguration
kubernetesVersion: v{{ version }}
etcd:
  local:
    imageTag: {{ etcd_tag }}
    # kubeadm derives the other arguments from the name and the address.
    extraArgs:
{%- if api == "v1beta4" %}
    - name: initial-cluster
      value: {{ initial_cluster }}
    - name: initial-cluster-state
      value: new
{%- else %}
      initial-cluster: {{ initial_cluster }}
      initial-cluster-state: new
{%- endif %}
