# PostgreSQL with a primary (db-0) and a replica (db-1). Patroni stores its leader lock in the `db`
# Endpoints object, which it points at the primary. The passwords are for testing only.
apiVersion: v1
kind: ServiceAccount
metadata: { name: db }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: db }
rules:
  - { apiGroups: [""], resources: [pods], verbs: [get, list, watch, patch] }
  - { apiGroups: [""], resources: [endpoints], verbs: [get, list, watch, create, patch] }
  - { apiGroups: [""], resources: [services], verbs: [create] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: db }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: db }
subjects: [{ kind: ServiceAccount, name: db }]
---
apiVersion: v1
kind: Service
metadata: { name: db }
spec:
  ports: [{ name: postgres, port: 5432 }]
---
# Patroni would create this Service itself. Declaring it here lets Quorate delete the namespace after the run.
apiVersion: v1
kind: Service
metadata: { name: db-config }
spec: { clusterIP: None }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: patroni }
data:
  patroni.yaml: |
    scope: db
    kubernetes:
      labels: { app: db }
      use_endpoints: true
      ports: [{ name: postgres, port: 5432 }]
    restapi: { listen: "0.0.0.0:8008" }
    bootstrap:
      dcs:
        ttl: 65
        loop_wait: 2
        retry_timeout: 30
      initdb: [data-checksums, no-sync, encoding: UTF8]
      post_bootstrap: psql -c "CREATE USER app PASSWORD 'app'" -c "CREATE DATABASE app OWNER app"
    postgresql:
      listen: "0.0.0.0:5432"
      data_dir: /data/postgres
      parameters: { unix_socket_directories: /tmp }
      basebackup: { checkpoint: fast }
      authentication:
        superuser: { username: postgres, password: postgres }
        replication: { username: replica, password: replica }
      pg_hba:
        - local all all trust
        - host all all all scram-sha-256
        - host replication replica all scram-sha-256
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db }
spec:
  replicas: 2
  selector:
    matchLabels: { app: db }
  template:
    metadata:
      labels: { app: db, cluster-name: db }
    spec:
      serviceAccountName: db
      # Remove a deleted pod from the member list immediately.
      terminationGracePeriodSeconds: 0
      containers:
        - name: patroni
          image: "bugs/patroni:{{ .Values.version }}"
          command: [patroni, /etc/patroni/patroni.yaml]
          env:
            - { name: PATRONI_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - name: PATRONI_KUBERNETES_NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: PATRONI_KUBERNETES_POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - { name: PATRONI_POSTGRESQL_CONNECT_ADDRESS, value: "$(PATRONI_KUBERNETES_POD_IP):5432" }
            - { name: PATRONI_RESTAPI_CONNECT_ADDRESS, value: "$(PATRONI_KUBERNETES_POD_IP):8008" }
          readinessProbe:
            httpGet: { path: /read-only, port: 8008 }
            periodSeconds: 2
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: config, mountPath: /etc/patroni }
      volumes:
        - { name: config, configMap: { name: patroni } }
        - { name: data, emptyDir: {} }
