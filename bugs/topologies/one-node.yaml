# With its usual 5 s, the balancer would cut off a `kubectl exec` that is silent for a moment.
extends: single
load-balancer: { client-timeout: 1m, server-timeout: 1m }
