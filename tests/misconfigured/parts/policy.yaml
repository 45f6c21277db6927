# The webhook server. The image has no TLS support, so it mounts socat, bash and jq from the node.
apiVersion: apps/v1
kind: Deployment
metadata: { name: policy, namespace: policy }
spec:
  replicas: 1
  selector: { matchLabels: { app: policy } }
  template:
    metadata: { labels: { app: policy } }
    spec:
      terminationGracePeriodSeconds: 2
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference: { matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [master1] }] }
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: policy } } }
      containers:
        - name: policy
          image: hectorvido/sh-cgi
          imagePullPolicy: IfNotPresent
          command:
            - /usr/bin/socat
            - OPENSSL-LISTEN:8080,fork,reuseaddr,verify=0,cert=/policy/tls.crt,key=/policy/tls.key
            - EXEC:/usr/bin/bash /policy/admit.sh
          env: [{ name: PATH, value: /usr/bin }]
          readinessProbe: { tcpSocket: { port: 8080 }, periodSeconds: 2 }
          volumeMounts:
            - { name: policy, mountPath: /policy }
            - { name: usr, mountPath: /usr, readOnly: true }
            - { name: lib, mountPath: /lib, readOnly: true }
            - { name: lib64, mountPath: /lib64, readOnly: true }
      volumes:
        - { name: policy, secret: { secretName: policy } }
        - { name: usr, hostPath: { path: /usr } }
        - { name: lib, hostPath: { path: /usr/lib } }
        - { name: lib64, hostPath: { path: /usr/lib64, type: DirectoryOrCreate } }
---
apiVersion: v1
kind: Service
metadata: { name: policy, namespace: policy }
spec:
  selector: { app: policy }
  ports: [{ port: 443, targetPort: 8080 }]
