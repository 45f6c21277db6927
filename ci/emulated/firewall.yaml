# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: firewall
description: The egress firewall blocks a virtual machine and its pods from reaching the host's ssh server, even after a power cut. Without the firewall, the machine can connect.
topology: single
steps:
  - kill: master1
  - restore: master1
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 3m }
  - run:
      on: master1
      within: 1m
      command: |
        host=${IP_MASTER1%.*}.1
        gateway=$(ip -4 route show default | awk '{ print $3; exit }')
        is_refused() { { "$@" 2>&1 || true; } | grep refused; }
        for address in "$host" "$gateway"; do
          is_refused nc -vzw 2 "$address" 22
          is_refused kubectl exec daemonset/sh-cgi -- wget -T 2 -O - "$address:22"
        done
        ip address add fd00::1/64 dev "$INTERFACE" nodad
        is_refused nc -vzw 2 fd00::2 22
        ip address delete fd00::1/64 dev "$INTERFACE"
# During the steps, losing the firewall would stop the run.
finally:
  - run:
      on: master1
      within: 1m
      command: |
        nft delete table inet quorate-firewall
        trap 'nft --file /etc/quorate-firewall.nft' EXIT
        nc -vzw 2 "${IP_MASTER1%.*}.1" 22
