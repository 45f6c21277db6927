# The pod has no security context, so the `restricted` Pod Security Standard rejects it.
apiVersion: v1
kind: Namespace
metadata: { name: ledger }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: ledger, namespace: ledger }
spec:
  replicas: 1
  selector: { matchLabels: { app: ledger } }
  template:
    metadata: { labels: { app: ledger } }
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
        - name: ledger
          image: hectorvido/sh-cgi
          imagePullPolicy: IfNotPresent
          readinessProbe: { httpGet: { path: /, port: 8080 }, periodSeconds: 2, timeoutSeconds: 5 }
---
apiVersion: v1
kind: Service
metadata: { name: ledger, namespace: ledger }
spec:
  selector: { app: ledger }
  ports: [{ port: 80, targetPort: 8080 }]
