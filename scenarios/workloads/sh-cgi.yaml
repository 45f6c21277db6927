apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: sh-cgi
  namespace: default
spec:
  selector:
    matchLabels: {name: sh-cgi}
  template:
    metadata:
      labels: {name: sh-cgi}
    spec:
      terminationGracePeriodSeconds: 2
      # Tolerate every taint, so that each node gets a pod.
      tolerations: [{operator: Exists}]
      containers:
      - name: sh-cgi
        image: hectorvido/sh-cgi
        imagePullPolicy: IfNotPresent
        # Without a CPU request, the pod is starved while its machine is busy.
        resources: {requests: {cpu: 50m}}
        ports:
        - containerPort: 8080
        readinessProbe:
          httpGet: {path: /, port: 8080}
          periodSeconds: 1
          timeoutSeconds: 5
---
apiVersion: v1
kind: Service
metadata:
  name: sh-cgi
  namespace: default
spec:
  type: NodePort
  # Each node serves requests from its local pod.
  externalTrafficPolicy: Local
  selector: {name: sh-cgi}
  ports:
  - port: 80
    targetPort: 8080
    nodePort: 30080
