# A StatefulSet that stands in for a database.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: db
spec:
  selector:
    matchLabels: { app: db }
  template:
    metadata:
      labels: { app: db }
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - { name: db, image: hectorvido/sh-cgi, imagePullPolicy: IfNotPresent }
