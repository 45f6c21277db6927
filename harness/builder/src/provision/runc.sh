#!/bin/bash
# Stands in for runc on a machine that is a container, and so shares its kernel with the host.
# A privileged container would get the host's sysctls. It gets a private copy instead, so that a
# command such as `sysctl -w vm.max_map_count=262144` succeeds without changing the host.
set -euo pipefail

# Runs as a hook in the container's mount namespace.
copy_sysctls() { # ROOT
  local target=$1/proc/sys name
  # Relative paths keep leading to the real files.
  cd "$target" 2> /dev/null || return 0
  mount --no-mtab -t tmpfs tmpfs "$target"
  for name in *; do
    # Some files can only be written.
    if [ "$name" != net ]; then cp --recursive "$name" "$target" 2> /dev/null || true; fi
  done
  mkdir "$target/net"
  # These belong to the pod's own namespaces, or change with each read.
  for name in net fs/mqueue kernel/{hostname,domainname,random/uuid,msg*,sem*,shm*}; do
    if [ -e "$target/$name" ]; then mount --no-mtab --no-canonicalize --bind "$name" "$target/$name"; fi
  done
}

if [ "${1-}" = copy-sysctls ]; then
  PATH=/usr/sbin:/usr/bin:/sbin:/bin
  copy_sysctls "$2"
  exit
fi

if [[ " $* " =~ \ create\ .*--bundle\ ([^ ]+) ]]; then
  bundle=${BASH_REMATCH[1]}
  config=$(< "$bundle/config.json")
  is_protected='"readonlyPaths":\[[^]]*"/proc/sys"'
  if ! [[ $config =~ $is_protected ]]; then
    hook='{"path":"'$0'","args":["runc","copy-sysctls","'$bundle'/rootfs"]}'
    printf '{"hooks":{"createContainer":[%s]},%s' "$hook" "${config#\{}" > "$bundle/config.json"
  fi
fi
exec /usr/sbin/runc "$@"
