# The image exists only on master1.
apiVersion: apps/v1
kind: Deployment
metadata: { name: reports, namespace: default }
spec:
  replicas: 1
  selector: { matchLabels: { app: reports } }
  template:
    metadata: { labels: { app: reports } }
    spec:
      terminationGracePeriodSeconds: 2
      tolerations:
        - { key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 15 }
        - { key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 15 }
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: { matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [master1] }] }
      containers:
        - name: reports
          image: reports:local
          imagePullPolicy: Never
          readinessProbe: { httpGet: { path: /, port: 8080 }, periodSeconds: 2, timeoutSeconds: 5 }
---
apiVersion: v1
kind: Service
metadata: { name: reports, namespace: default }
spec:
  selector: { app: reports }
  ports: [{ port: 80, targetPort: 8080 }]
