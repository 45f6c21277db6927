{{- $peers := list }}
{{- range until (int .Values.members) }}
{{- $peers = append $peers (printf "etcd-%d=http://etcd-%d:2380" . .) }}
# Each member has its own Service, so its address stays the same when its pod is replaced.
apiVersion: v1
kind: Service
metadata:
  name: etcd-{{ . }}
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: etcd-{{ . }}
  ports:
    - { name: client, port: 2379 }
    - { name: peer, port: 2380 }
---
{{- end }}
apiVersion: v1
kind: Service
metadata:
  name: etcd
spec:
  selector: { app: etcd }
  ports: [{ port: 2379 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: etcd
spec:
  replicas: {{ .Values.members }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: etcd }
  template:
    metadata:
      labels: { app: etcd }
    spec:
      enableServiceLinks: false
      terminationGracePeriodSeconds: 2
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              preference:
                matchExpressions: [{ key: node-role.kubernetes.io/control-plane, operator: DoesNotExist }]
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: etcd }
      containers:
        - name: member
          image: bugs/etcd:{{ .Values.version }}
          command:
            - etcd
            - --name=$(POD)
            - --data-dir=/data/etcd
            - --listen-client-urls=http://0.0.0.0:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --advertise-client-urls=http://$(POD):2379
            - --initial-advertise-peer-urls=http://$(POD):2380
            - --initial-cluster={{ join "," $peers }}
            - --snapshot-count={{ int .Values.snapshotCount }}
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: ETCDCTL_COMMAND_TIMEOUT, value: 15s }
          readinessProbe:
            httpGet: { path: /health, port: 2379 }
            periodSeconds: 2
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 256Mi }
