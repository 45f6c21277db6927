apiVersion: v1
kind: PersistentVolume
metadata:
  name: {{ name }}
  labels: {app.kubernetes.io/managed-by: quorate}
  annotations:
    pv.kubernetes.io/provisioned-by: {{ provisioner }}
    volume.kubernetes.io/selected-node: "{{ node }}"
spec:
  storageClassName: "{{ claim.spec.storageClassName }}"
  capacity: {storage: "{{ claim.spec.resources.requests.storage }}"}
  accessModes: [{{ claim.spec.accessModes[0] }}]
  persistentVolumeReclaimPolicy: Delete
  claimRef:
    namespace: "{{ claim.metadata.namespace }}"
    name: "{{ claim.metadata.name }}"
    uid: "{{ claim.metadata.uid }}"
{%- if wwid %}
  fc: {wwids: [{{ wwid }}], fsType: ext4}
{%- else %}
  local: {path: {{ directory }}}
  nodeAffinity:
    required:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: kubernetes.io/hostname, operator: In, values: ["{{ node }}"]}
{%- endif %}
