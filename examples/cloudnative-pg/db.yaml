apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: { name: db }
spec:
  instances: 2
  storage: { size: 1Gi }
  # Uncomment to enable synchronous replication, which loses no commits:
  # postgresql:
  #   synchronous: { method: any, number: 1 }
  affinity:
    podAntiAffinityType: required
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms:
          - matchExpressions: [{ key: node-role.kubernetes.io/control-plane, operator: DoesNotExist }]
