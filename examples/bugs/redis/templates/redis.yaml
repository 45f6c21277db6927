# Independent servers. A scenario can make one a replica of another.
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: redis }
spec:
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: redis }
  template:
    metadata:
      labels: { app: redis }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: redis
          image: "bugs/redis:{{ .Values.version }}"
          command: [sh, -c, "exec redis-server --dir /tmp --protected-mode no {{ .Values.options }}"]
          readinessProbe:
            tcpSocket: { port: 6379 }
            periodSeconds: 1
