# The healthy twin of the clusters with a misconfigured keepalived.
extends: stacked-3-vip
load-balancer: { keepalived: ./keepalived-corrected.conf }
