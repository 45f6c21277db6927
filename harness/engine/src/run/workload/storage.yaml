apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: standard
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
{%- for node in nodes %}
{%- for number in numbers %}
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: {{ node }}-{{ number }}
spec:
  storageClassName: standard
  # Every claim fits. The disk of the node is the real limit.
  capacity: {storage: 1Pi}
  accessModes: [ReadWriteOnce]
  local: {path: {{ folder }}/{{ number }}}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: kubernetes.io/hostname, operator: In, values: ["{{ node }}"]}
{%- endfor %}
{%- endfor %}
