#!/usr/bin/env bash
# Prints the state of this machine's units, its routes, and the settings that matter for failover: settings.sh MANIFESTS
# Fields are separated by tabs. Other lines of these files, and the values of flags, may have secrets. This changes nothing.
shopt -s nullglob

show() { # PATTERN FILE...
  grep --with-filename --no-messages --extended-regexp -- "$@" /dev/null | sed -E 's/[[:space:]]+/ /g; s/^([^:]*): ?(- )?/file\t\1\t/'
}

flags='etcd-servers|advertise-address|endpoint-reconciler-type|node-monitor-|leader-elect|controllers|election-timeout|quota-backend-bytes'
show "^ *- --($flags)|^kind:" "${1:-/nonexistent}"/*.yaml
show '^ *server:' /etc/kubernetes/{kubelet,controller-manager,scheduler}.conf /var/lib/rancher/*/agent/kubeproxy.kubeconfig
show '^[[:space:]]*((default-)?server [^{]|option (httpchk|tcp-check)|http-check expect|proxy_(connect_timeout|next_upstream))' \
  /etc/haproxy/haproxy.cfg /etc/nginx/nginx.conf
show '^[[:space:]]*(priority|weight|nopreempt|advert_int|interval|fall|track_)' /etc/keepalived/keepalived.conf
show '^[0-9]' /etc/hosts /proc/sys/net/ipv4/ip_forward

for manifest in "${1:-/nonexistent}"/*.yaml; do
  sed -nE "s/^ *- (--.*)/flag\t$(basename "$manifest" .yaml)\t\1/p" "$manifest"
done
grep --no-filename --no-messages '^KUBELET' /var/lib/kubelet/kubeadm-flags.env /etc/{default,sysconfig}/kubelet |
  grep --only-matching --perl-regexp '[ "=]\K--[^ "]*' | sed 's/^/flag\tkubelet\t/'

ip -4 -oneline route show | sed -nE 's/ +$//; s/^[0-9]/route\t&/p'

for pid in $(static_pod_pid etcd) $(systemctl show --value --property MainPID etcd); do
  find "/proc/$pid/fd" -lname '*.wal' -printf '%p %l\n' 2> /dev/null
done | while read -r open path; do
  [[ $(stat --file-system --format %T "$open") == @(tmpfs|ramfs) ]] && printf 'etcd-in-memory\t%s\n' "${path%/*}"
done

systemctl show --property Id,ActiveState,UnitFileState {containerd,crio,etcd,haproxy,keepalived,kubelet,nginx}.service |
  awk -F = -v OFS='\t' '{ unit[$1] = $2 } $1 == "UnitFileState" && $2 { sub(/.service$/, "", unit["Id"]); print "unit", unit["Id"], unit["ActiveState"], $2 }'
