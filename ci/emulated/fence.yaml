# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: fence
description: A virtual machine and its pods cannot reach the ssh server of their host, even after a power cut. Without the fence, they can.
topology: single
steps:
  - kill: master1
  - restore: master1
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 3m }
  - run:
      on: master1
      within: 1m
      command: |
        hosts="${IP_MASTER1%.*}.1 $(ip -4 route show default | awk '{ print $3; exit }')"
        in_pod() { kubectl exec daemonset/sh-cgi -- "$@"; }
        is_refused() { { "$@" 2>&1 || true; } | grep refused; }
        for host in $hosts; do
          is_refused nc -vzw 2 "$host" 22
          is_refused in_pod wget -T 2 -O - "$host:22"
        done
        ip address add fd00::1/64 dev "$INTERFACE" nodad
        is_refused nc -vzw 2 fd00::2 22
        ip address delete fd00::1/64 dev "$INTERFACE"

        nft delete table inet quorate-fence
        trap 'nft --file /etc/quorate-fence.nft' EXIT
        for host in $hosts; do nc -vzw 2 "$host" 22; done
