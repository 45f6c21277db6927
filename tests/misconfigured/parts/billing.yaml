# The quota leaves no room for a replacement while the old pod is terminating.
apiVersion: v1
kind: ResourceQuota
metadata: { name: billing, namespace: billing }
spec: { hard: { pods: "1" } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: billing, namespace: billing }
spec:
  replicas: 1
  selector: { matchLabels: { app: billing } }
  template:
    metadata: { labels: { app: billing } }
    spec:
      terminationGracePeriodSeconds: 120
      tolerations:
        - { key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 15 }
        - { key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 15 }
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: { matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [master1] }] }
      containers:
        - name: billing
          image: hectorvido/sh-cgi
          imagePullPolicy: IfNotPresent
          readinessProbe: { httpGet: { path: /, port: 8080 }, periodSeconds: 2, timeoutSeconds: 5 }
---
apiVersion: v1
kind: Service
metadata: { name: billing, namespace: billing }
spec:
  selector: { app: billing }
  ports: [{ port: 80, targetPort: 8080 }]
