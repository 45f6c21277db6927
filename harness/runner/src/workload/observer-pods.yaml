# An idle pod on every node. Observers borrow its network namespace, DNS settings and token.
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
      # Prevents eviction under memory or disk pressure.
      priorityClassName: system-node-critical
      tolerations:
      - operator: Exists
      containers:
      - name: observer
        image: "{{ image }}"
        imagePullPolicy: IfNotPresent
        # The relay uses this variable to find the pod.
        env:
        - {name: QUORATE_OBSERVER, value: "1"}
{%- if existing_nodes %}
        # An existing cluster may enforce the `restricted` Pod Security Standard.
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
