# A standalone kubelet, which runs static pods and does not join the cluster.
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: 127.0.0.1
authentication:
  anonymous:
    enabled: false
  webhook:
    enabled: false
authorization:
  mode: AlwaysAllow
staticPodPath: /etc/kubernetes/manifests
cgroupDriver: {{ cgroup_driver }}
{%- if tolerate_cgroup_v1 %}
failCgroupV1: false
{%- endif %}
{%- if container %}
evictionHard:
  memory.available: 50Mi
{%- endif %}
