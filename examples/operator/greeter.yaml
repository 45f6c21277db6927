apiVersion: v1
kind: Namespace
metadata: { name: operators }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: greeter, namespace: operators }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: greeter }
rules:
  - { apiGroups: [""], resources: [configmaps], verbs: [list, watch, patch] }
  - { apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, update] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: greeter }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: greeter }
subjects: [{ kind: ServiceAccount, name: greeter, namespace: operators }]
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: { name: greeter, namespace: operators }
spec: { leaseDurationSeconds: 15 }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: greeter, namespace: operators }
spec:
  replicas: 2
  selector:
    matchLabels: { app: greeter }
  template:
    metadata:
      labels: { app: greeter }
    spec:
      serviceAccountName: greeter
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - { key: node-role.kubernetes.io/control-plane, operator: DoesNotExist }
        # Keep the replicas on different nodes, so that one node failure cannot stop both.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: greeter }
      containers:
        - { name: greeter, image: "greeter:dev" }
