# Three JetStream servers, preferably on separate workers. Clients connect to the `nats` Service.
apiVersion: v1
kind: Service
metadata: { name: nats }
spec:
  selector: { app: nats }
  ports: [{ port: 4222 }]
{{- range until 3 }}
---
# A Service gives each server a fixed address, so that a restart does not wait for DNS caches.
apiVersion: v1
kind: Service
metadata: { name: "nats-{{ . }}" }
spec:
  selector: { statefulset.kubernetes.io/pod-name: "nats-{{ . }}" }
  publishNotReadyAddresses: true
  ports: [{ port: 6222 }]
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata: { name: nats }
data:
  nats.conf: |
    server_name: $HOSTNAME
    http_port: 8222
    jetstream { store_dir: /data, sync_interval: "{{ .Values.sync }}" }
    cluster {
      name: nats
      port: 6222
      routes: ["nats://nats-0:6222", "nats://nats-1:6222", "nats://nats-2:6222"]
    }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: nats }
spec:
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: nats }
  template:
    metadata:
      labels: { app: nats }
    spec:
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
                  matchLabels: { app: nats }
      containers:
        - name: nats
          image: "bugs/nats:{{ .Values.version }}"
          command: [nats-server, --config, /etc/nats/nats.conf]
          readinessProbe:
            httpGet: { path: /healthz, port: 8222 }
            periodSeconds: 2
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/nats }
      volumes:
        - { name: config, configMap: { name: nats } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 256Mi } }
