apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ name }}
{%- if is_default %}
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
{%- endif %}
provisioner: {{ provisioner }}
volumeBindingMode: WaitForFirstConsumer
