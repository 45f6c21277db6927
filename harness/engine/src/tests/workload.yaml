{ apiVersion: apps/v1, kind: DaemonSet, metadata: { name: sh-cgi } }
---
{ apiVersion: apps/v1, kind: Deployment, metadata: { name: web } }
---
{ apiVersion: apps/v1, kind: StatefulSet, metadata: { name: db } }
---
{ apiVersion: v1, kind: Service, metadata: { name: db } }
