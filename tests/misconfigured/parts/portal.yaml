# The pod tolerates every taint, so it is never evicted from a dead node.
apiVersion: apps/v1
kind: Deployment
metadata: { name: portal, namespace: default }
spec:
  replicas: 1
  selector: { matchLabels: { app: portal } }
  template:
    metadata: { labels: { app: portal } }
    spec:
      terminationGracePeriodSeconds: 2
      tolerations: [{ operator: Exists }]
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: { matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [master1] }] }
      containers:
        - name: portal
          image: hectorvido/sh-cgi
          imagePullPolicy: IfNotPresent
          readinessProbe: { httpGet: { path: /, port: 8080 }, periodSeconds: 2, timeoutSeconds: 5 }
---
apiVersion: v1
kind: Service
metadata: { name: portal, namespace: default }
spec:
  selector: { app: portal }
  ports: [{ port: 80, targetPort: 8080 }]
