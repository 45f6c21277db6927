apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- calico.yaml
{%- if renamed %}
images:
{%- for image in renamed %}
- name: {{ image.from }}
  newName: {{ image.to }}
{%- endfor %}
{%- endif %}
patches:
- target:
    kind: DaemonSet
    name: calico-node
  patch: |-
    apiVersion: apps/v1
    kind: DaemonSet
    metadata:
      name: calico-node
      namespace: kube-system
    spec:
      template:
        spec:
          containers:
          - name: calico-node
            env:
            # Use the private network. Addresses on the provider's interface may not be unique.
            - name: IP_AUTODETECTION_METHOD
              value: cidr={{ network }}
            - name: CALICO_IPV4POOL_CIDR
              value: {{ pod_subnet }}
            # All machines share one subnet, so no tunnel is needed.
            - name: CALICO_IPV4POOL_IPIP
              value: Never
            # By default, Felix accepts established connections before the fault injection rules see
            # them:
            # https://github.com/projectcalico/calico/blob/v3.32.1/felix/rules/static.go#L1011
            - name: FELIX_IPTABLESMANGLEALLOWACTION
              value: RETURN
