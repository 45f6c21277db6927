apiVersion: v2
name: patroni
version: 1.0.0
