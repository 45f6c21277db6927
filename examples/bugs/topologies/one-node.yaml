# The default timeout of 5 s would close a briefly idle `kubectl exec`.
extends: single
load-balancer: { client-timeout: 1m, server-timeout: 1m }
