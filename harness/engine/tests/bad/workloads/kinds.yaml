{ apiVersion: apps/v1, kind: Deploymnet, metadata: { name: typo } }
---
{ apiVersion: policy/v1beta1, kind: PodDisruptionBudget, metadata: { name: old } }
---
{ apiVersion: example.com/v1, kind: Widget, metadata: { name: undefined, namespace: other } }
