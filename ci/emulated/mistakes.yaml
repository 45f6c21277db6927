# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: mistakes
description: Accidental commands in a container cannot affect its host. A failure would reboot the host, so run this only on ci/emulated-host.
topology: single
always:
  - writes: { none-lost: true }
steps:
  - run:
      on: master1
      within: 1m
      command: |
        grep -q QEMU /sys/class/dmi/id/sys_vendor
        if date -s tomorrow; then exit 1; fi
        if echo b > /proc/sysrq-trigger; then exit 1; fi
        if echo 7 > /proc/sys/vm/swappiness; then exit 1; fi
        iptables --version
        iptables-save | grep -c KUBE-SVC
  - block: { on: master1, ports: [6443] }
  - hold: 5s
  - restore: master1
  - slow-disk: { on: master1, rate: 1MiB }
  - restore: master1
  - run:
      on: master1
      within: 1m
      command: |
        quorate-disk add frozen 33554432 /var/frozen 755
        fsfreeze --freeze /var/frozen
  - crash: master1
  - expect: { writes: acknowledged, within: 3m }
