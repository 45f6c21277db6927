apiVersion: v1
kind: List
items:
  - { apiVersion: apps/v1, kind: DaemonSet, metadata: { name: sh-cgi } }
  - { apiVersion: apps/v1, kind: Deployment, metadata: { name: web, namespace: default } }
