# One pod on a worker, exposed on node port 30082.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: one-pod
spec:
  selector:
    matchLabels: {name: one-pod}
  template:
    metadata:
      labels: {name: one-pod}
    spec:
      terminationGracePeriodSeconds: 2
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - {key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}
      containers:
      - name: sh-cgi
        image: hectorvido/sh-cgi
        imagePullPolicy: IfNotPresent
---
apiVersion: v1
kind: Service
metadata:
  name: one-pod
spec:
  type: NodePort
  selector: {name: one-pod}
  ports:
  - {port: 80, targetPort: 8080, nodePort: 30082}
