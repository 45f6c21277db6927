# The pods of an application's clients. Each waits for input, and Quorate starts its program once more inside it.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: "quorate-client-{{ name }}"
  namespace: "{{ namespace }}"
spec:
  selector:
    matchLabels: {quorate-client: "{{ name }}"}
  template:
    metadata:
      labels: {quorate-client: "{{ name }}"}
    spec:
      terminationGracePeriodSeconds: 1
      tolerations:
      - operator: Exists
{%- if nodes %}
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
{%- for node in nodes %}
            - matchFields: [{key: metadata.name, operator: In, values: ["{{ node }}"]}]
{%- endfor %}
{%- endif %}
      containers:
      - name: client
        image: "{{ image }}"
        stdin: true
        env:
        - {name: QUORATE_CLIENT, value: "{{ name }}"}
        - {name: HOST, value: "{{ host }}"}
        - {name: PORT, value: "{{ port }}"}
        - {name: PYTHONUNBUFFERED, value: "1"}
{%- if secret %}
        - {name: PASSWORD, valueFrom: {secretKeyRef: {name: "{{ secret }}", key: "{{ key }}"}}}
{%- endif %}
