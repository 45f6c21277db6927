# A web server on every node. It shows that the user's network plugin connects pods, and that faults separate them.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: quorate-pod-network
  namespace: kube-system
spec:
  selector:
    matchLabels: {name: quorate-pod-network}
  template:
    metadata:
      labels: {name: quorate-pod-network}
    spec:
      terminationGracePeriodSeconds: 1
      tolerations:
      - operator: Exists
      containers:
      - name: sh-cgi
        image: hectorvido/sh-cgi
        imagePullPolicy: IfNotPresent
