apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery:
  bootstrapToken:
    apiServerEndpoint: {{ balancer }}
    token: {{ token }}
    caCertHashes:
    - {{ ca_hash }}
{%- if control_plane %}
controlPlane:
  localAPIEndpoint:
    advertiseAddress: {{ address }}
    bindPort: 6443
  certificateKey: "{{ certificate_key }}"
{%- endif %}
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
  discovery: {{ timeout }}m0s
  tlsBootstrap: {{ timeout }}m0s
{%- endif %}
