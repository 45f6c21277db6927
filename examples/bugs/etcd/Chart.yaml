apiVersion: v2
name: etcd
description: An etcd cluster that runs as an application
version: 0.1.0
