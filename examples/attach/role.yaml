# The permissions that scenarios need on an existing cluster, in addition to those of `quorate check`:
#
#   kubectl apply --filename ../check/role.yaml --filename role.yaml
#   kubectl --namespace kube-system create token quorate --duration 24h
#
# A scenario's `workload` and a Rust test also need permission to create and delete their objects.
# A client or a journey that names a Secret needs permission to get that Secret.
apiVersion: v1
kind: ServiceAccount
metadata: { name: quorate, namespace: kube-system }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: quorate }
rules:
  # Every run follows the nodes, the workloads and the leaders.
  - apiGroups: [""]
    resources: [endpoints, events, namespaces, nodes, pods, services]
    verbs: [get, list, watch]
  - apiGroups: [apps]
    resources: [daemonsets, deployments, replicasets, statefulsets]
    verbs: [get, list, watch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  # Only for `drain` and `out-of-service`.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [patch]
  # Only for `drain`.
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  # Only for `delete-pod`.
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
  # Only without SSH: for database clients, and for the backends of sites that are behind a login.
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [create, get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: quorate }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate }
subjects:
  - { kind: ServiceAccount, name: quorate, namespace: kube-system }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: quorate-snapshots }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-check }
subjects:
  - { kind: ServiceAccount, name: quorate, namespace: kube-system }
---
# The lock that keeps a second run out.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: quorate, namespace: default }
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [quorate-lock]
    verbs: [delete, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: quorate, namespace: default }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: quorate }
subjects:
  - { kind: ServiceAccount, name: quorate, namespace: kube-system }
---
# Only without SSH: the control plane's logs, for the diagnosis.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: quorate, namespace: kube-system }
rules:
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: quorate, namespace: kube-system }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: quorate }
subjects:
  - { kind: ServiceAccount, name: quorate, namespace: kube-system }
---
# Quorate's test objects. The first label makes a run empty this namespace instead of deleting it.
apiVersion: v1
kind: Namespace
metadata:
  name: quorate-writes
  labels: { quorate/keep: "true", pod-security.kubernetes.io/enforce: baseline }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: quorate, namespace: quorate-writes }
rules:
  - apiGroups: [""]
    resources: [configmaps, pods, secrets, services]
    verbs: [create, delete, deletecollection, get, list, patch, update, watch]
  - apiGroups: [apps]
    resources: [daemonsets]
    verbs: [create, delete, deletecollection, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: quorate, namespace: quorate-writes }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: quorate }
subjects:
  - { kind: ServiceAccount, name: quorate, namespace: kube-system }
