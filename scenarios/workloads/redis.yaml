# One Redis server that syncs every write to a volume that any node can attach, one at a time.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redis
  namespace: default
spec:
  serviceName: redis
  selector:
    matchLabels: {name: redis}
  template:
    metadata:
      labels: {name: redis}
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions:
              - {key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}
      containers:
      - name: redis
        image: localhost/redis:debian
        imagePullPolicy: Never
        args: [--dir, /data, --appendonly, "yes", --appendfsync, always, --protected-mode, "no"]
        readinessProbe:
          tcpSocket: {port: 6379}
          periodSeconds: 1
        volumeMounts:
        - {name: data, mountPath: /data}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      storageClassName: movable
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 128Mi}}
---
apiVersion: v1
kind: Service
metadata:
  name: redis
  namespace: default
spec:
  selector: {name: redis}
  ports:
  - {port: 6379}
