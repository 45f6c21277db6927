# An optional addition to role.yaml that lets `quorate check` find pods that could not be recreated.
#
# RBAC has no verb for dry runs, so this grants `create` on pods, which is as powerful as cluster-admin.
# The admission policy limits the ServiceAccount to dry runs. It needs Kubernetes 1.30 or later.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: { name: quorate-check-dry-run }
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - { apiGroups: [""], apiVersions: ["*"], operations: [CREATE], resources: [pods] }
  matchConditions:
    - name: is-quorate-check
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:quorate-check'
  validations:
    - expression: has(request.dryRun) && request.dryRun
      message: this account may only send dry runs
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: { name: quorate-check-dry-run }
spec:
  policyName: quorate-check-dry-run
  validationActions: [Deny]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: quorate-check-dry-run }
rules:
  - apiGroups: [apps]
    resources: [deployments, statefulsets]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: quorate-check-dry-run }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-check-dry-run }
subjects:
  - { kind: ServiceAccount, name: quorate-check, namespace: kube-system }
