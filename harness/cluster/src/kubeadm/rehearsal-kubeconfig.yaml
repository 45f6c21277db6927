# Stands for the scheduler's kubeconfig while its configuration is checked. Nothing listens there.
apiVersion: v1
kind: Config
current-context: rehearsal
contexts: [{ name: rehearsal, context: { cluster: rehearsal } }]
clusters: [{ name: rehearsal, cluster: { server: "https://127.0.0.1:1" } }]
