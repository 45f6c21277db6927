#!/usr/bin/env bash
# Sets the routes to the pods of the other machines: pod-routes.sh OWN_SUBNET [SUBNET=ADDRESS]...
set -euo pipefail
own=$1
for route in "${@:2}"; do ip route replace "${route%=*}" via "${route#*=}"; done

# Since Docker 27.3, most hosts have no br_netfilter. If a pod uses a Service there, an answer from the same machine would cross the bridge
# untranslated. Loading the module could cut the other bridges of the host.
rule=(POSTROUTING -s "$own" -d "$own" -m conntrack --ctstate DNAT -j MASQUERADE)
iptables --wait -t nat -D "${rule[@]}" 2> /dev/null || true
iptables --wait -t nat -I "${rule[@]}"
