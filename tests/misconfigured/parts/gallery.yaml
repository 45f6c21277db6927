# The cache is on a local volume of the node where the pod first ran.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: gallery-cache, namespace: default }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 32Mi } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: gallery, namespace: default }
spec:
  replicas: 1
  selector: { matchLabels: { app: gallery } }
  template:
    metadata: { labels: { app: gallery } }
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
        - name: gallery
          image: hectorvido/sh-cgi
          imagePullPolicy: IfNotPresent
          readinessProbe: { httpGet: { path: /, port: 8080 }, periodSeconds: 2, timeoutSeconds: 5 }
          volumeMounts: [{ name: cache, mountPath: /cache }]
      volumes: [{ name: cache, persistentVolumeClaim: { claimName: gallery-cache } }]
---
apiVersion: v1
kind: Service
metadata: { name: gallery, namespace: default }
spec:
  selector: { app: gallery }
  ports: [{ port: 80, targetPort: 8080 }]
