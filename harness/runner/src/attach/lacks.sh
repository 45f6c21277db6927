#!/usr/bin/env bash
# Prints what a machine lacks of what faults need, one line each, and changes nothing: lacks.sh MANIFESTS NEED...
# A NEED is a program, `etcd-disk` for a file system that holds only etcd's data, `restart` for a machine that can restart itself,
# `own-kernel` for one that is not a container, or `memory-limit` for a machine that cannot use up the memory of a host.
set -uo pipefail
manifests=$1
shift
# Only the first process namespace has this number.
is_container() { [ "$(readlink /proc/self/ns/pid)" != 'pid:[4026531836]' ]; }
for need in "$@"; do
  case $need in
    etcd-disk)
      data=$(sed -n 's|^ *- --data-dir=||p' "$manifests/etcd.yaml")
      [ "$(stat --format %m "${data:-/}")" = "$data" ] || echo "$need ${data:-the data of etcd} is not a file system of its own"
      ;;
    restart)
      # Containers usually lack CAP_SYS_BOOT, which has the number 22.
      capabilities=0x$(sed -n 's/^CapEff:[[:space:]]*//p' /proc/1/status)
      [ $((capabilities >> 22 & 1)) = 1 ] || echo "$need it cannot restart itself: add \`power\` to it in the cluster file"
      ;;
    own-kernel) if is_container; then echo "$need it is a container"; fi ;;
    memory-limit)
      # The same check as in stress-memory.sh.
      limit=$(cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2> /dev/null)
      total=$(awk '$1 == "MemTotal:" { printf "%.0f", $2 * 1024 }' /proc/meminfo)
      if is_container && { [ "${limit:-max}" = max ] || [ "$limit" -ge "$total" ]; }; then
        echo "$need it is a container without a memory limit"
      fi
      ;;
    *)
      if ! command -v "$need" > /dev/null; then
        echo "$need it does not have the program \`$need\`"
      # Network faults use the egress hook. This may load kernel modules, but adds no rule.
      elif [ "$need" = nft ] && ! nft --check 'table netdev quorate { chain out { type filter hook egress device "lo" priority 0; fwd to "lo"; }; }' 2> /dev/null; then
        echo "$need network faults need nft 1.0.1 and Linux 5.16 or newer"
      fi
      ;;
  esac
done
