# yaml-language-server: $schema=../schema/topology.json
#
# stacked-3 with a load balancer that checks /readyz and keeps idle watches open.
#
# Unlike a TCP check, /readyz detects an API server that has lost its etcd member.
# API servers send data on every watch about once a minute, so a 2m idle timeout closes only dead connections.
name: stacked-3-readyz
extends: stacked-3
load-balancer:
  check: readyz
  client-timeout: 2m
  server-timeout: 2m
