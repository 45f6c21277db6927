apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens:
- token: {{ token }}
  ttl: 2h0m0s
certificateKey: "{{ certificate_key }}"
localAPIEndpoint:
  advertiseAddress: {{ address }}
  bindPort: 6443
nodeRegistration:
  name: "{{ node }}"
  criSocket: {{ cri_socket }}
  # Allow workloads on masters.
  taints: []
  kubeletExtraArgs:
  - name: node-ip
    value: {{ address }}
{%- if timeout %}
timeouts:
  controlPlaneComponentHealthCheck: {{ timeout }}m0s
  kubeletHealthCheck: {{ timeout }}m0s
  kubernetesAPICall: {{ timeout }}m0s
  etcdAPICall: {{ timeout }}m0s
{%- endif %}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v{{ version }}
controlPlaneEndpoint: {{ balancer }}
# TLS handshakes use less CPU time than with RSA.
encryptionAlgorithm: ECDSA-P256
etcd:
{%- if etcd %}
  external:
    endpoints:
{%- for endpoint in etcd %}
    - {{ endpoint }}
{%- endfor %}
    caFile: /etc/kubernetes/pki/etcd/ca.crt
    certFile: /etc/kubernetes/pki/apiserver-etcd-client.crt
    keyFile: /etc/kubernetes/pki/apiserver-etcd-client.key
{%- else %}
  local:
    imageTag: {{ etcd_tag }}
{%- endif %}
{%- if coredns_tag %}
dns:
  imageTag: {{ coredns_tag }}
{%- endif %}
networking:
  podSubnet: {{ pod_subnet }}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
cgroupDriver: {{ cgroup_driver }}
{%- if tolerate_cgroup_v1 %}
failCgroupV1: false
{%- endif %}
{%- if container %}
evictionHard:
  memory.available: 50Mi
{%- endif %}
---
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: iptables
