# The healthy twin of the clusters with a mistake in keepalived.conf.
extends: stacked-3-vip
load-balancer: { keepalived: ./keepalived-corrected.conf }
