# An idle pod on every node. Observers send requests with its network, its DNS settings and its token.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: quorate-observer
spec:
  selector:
    matchLabels: {name: quorate-observer}
  template:
    metadata:
      labels: {name: quorate-observer}
    spec:
      terminationGracePeriodSeconds: 1
      automountServiceAccountToken: true
      # kubelet does not evict such a pod when its node lacks memory or disk space.
      priorityClassName: system-node-critical
      tolerations:
      - operator: Exists
      containers:
      - name: observer
        image: "{{ image }}"
        imagePullPolicy: IfNotPresent
        # The relay finds the pod by this variable.
        env:
        - {name: QUORATE_OBSERVER, value: "1"}
{%- if existing_nodes %}
        # The cluster may enforce the Pod Security Standard `restricted`.
        securityContext:
          runAsNonRoot: true
          runAsUser: 65535
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
{%- for node in existing_nodes %}
            - matchFields: [{key: metadata.name, operator: In, values: ["{{ node }}"]}]
{%- endfor %}
{%- endif %}
