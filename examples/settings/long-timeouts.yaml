# The load balancer closes idle connections after two minutes instead of five seconds.
extends: stacked-3
load-balancer: { client-timeout: 2m, server-timeout: 2m }
