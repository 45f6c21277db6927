{%- for number in numbers %}
---
apiVersion: v1
kind: PersistentVolume
metadata:
  name: {{ node }}-volume-{{ number }}
  labels: {app.kubernetes.io/managed-by: quorate}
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
