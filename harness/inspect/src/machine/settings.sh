#!/usr/bin/env bash
# Prints the state of this machine's units, its routes, its firewall, and the settings that matter for failover: settings.sh MANIFESTS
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
show '^(KillMode=(control-group|mixed)|(BindsTo|PartOf|Requires)=.*(containerd|crio|kubelet))' /etc/systemd/system/{containerd,crio,kubelet}.service{,.d/*.conf}
show '^[^#]' /etc/hosts /proc/sys/{kernel/hostname,net/ipv4/ip_forward,net/bridge/bridge-nf-call-iptables}

for manifest in "${1:-/nonexistent}"/*.yaml; do
  sed -nE "s/^ *- (--.*)/flag\t$(basename "$manifest" .yaml)\t\1/p" "$manifest"
done
grep --no-filename --no-messages '^KUBELET' /var/lib/kubelet/kubeadm-flags.env /etc/{default,sysconfig}/kubelet |
  grep --only-matching --perl-regexp '[ "=]\K--[^ "]*' | sed 's/^/flag\tkubelet\t/'
# Settings in files are compared like flags. kubelet reads every file among the manifests, even a backup.
printf 'flag\tkubelet\t%s\n' "${1:-/nonexistent}"/* | grep /
sed -nE 's/^ *(\w+): (.+)/flag\tkubelet\t\1=\2/p' /var/lib/kubelet/config.yaml 2> /dev/null
sed -nE 's/^\s*(\w+) *= *(.+)/flag\tcontainerd\t\1=\2/p' /etc/containerd/config.toml 2> /dev/null
sed -nE 's/^\s*(virtual_router_id|auth_pass|advert_int)\s+(.+)/flag\tkeepalived\t\1=\2/p' /etc/keepalived/keepalived.conf 2> /dev/null

# Prints the files of a running program that have changed since its start, and those with an expired certificate.
files_of() { # PROGRAM PID [FILE]...
  local age file named
  age=$(ps -o etimes= -p "${2:-0}" 2> /dev/null) || return 0
  mapfile -t named < <(grep --text --only-matching --perl-regexp '/(etc|opt|usr|var/lib/kubelet)/[\w./-]+' "/proc/$2/cmdline")
  find -L "${named[@]}" "${@:3}" /dev/null -maxdepth 0 -type f -newerct "@$(($(date +%s) - age + 2))" -printf "edited\t$1\t%p\n" 2> /dev/null
  printf '%s\n' "${named[@]}" | grep -E '\.(crt|pem|conf)$' | sort --unique | while read -r file; do
    case $file in
    *.conf) sed -n 's/^ *client-certificate-data: //p' "$file" | base64 --decode ;;
    *) cat "$file" ;;
    esac 2> /dev/null | openssl x509 -noout -checkend 0 2> /dev/null | sed -n "s#^Certificate will expire#expired\t$1\t$file#p"
  done
}
for unit in containerd crio etcd haproxy keepalived kubelet nginx; do
  files_of "$unit" "$(systemctl show --value --property MainPID "$unit")" /etc/"$unit"/* /etc/systemd/system/"$unit".service{,.d/*} /etc/{default,sysconfig}/"$unit"
done
for program in etcd kube-{apiserver,controller-manager,scheduler}; do
  files_of "$program" "$(static_pod_pid "$program")"
done

ip -4 -oneline route show | sed -nE 's/ +$//; s/^[0-9]/route\t&/p'

# The rules and policies that drop packets, with their counters. Those of Kubernetes, network plugins and Quorate are left out.
iptables-save --counters 2> /dev/null | grep -vE 'KUBE-|cali-|CILIUM|quorate' |
  sed -nE 's/^:([A-Z]+) DROP (\[.*)/\2 -P \1 DROP/; s/^\[([0-9]+):[0-9]+\] (-P .*|.* -j (DROP|REJECT).*)/drop\t\1\t\2/p'

for pid in $(static_pod_pid etcd) $(systemctl show --value --property MainPID etcd); do
  find "/proc/$pid/fd" -lname '*.wal' -printf '%p %l\n' 2> /dev/null
done | while read -r open path; do
  [[ $(stat --file-system --format %T "$open") == @(tmpfs|ramfs) ]] && printf 'etcd-in-memory\t%s\n' "${path%/*}"
done

systemctl show --property Id,ActiveState,UnitFileState {containerd,crio,etcd,haproxy,keepalived,kubelet,nginx}.service |
  awk -F = -v OFS='\t' '{ unit[$1] = $2 } $1 == "UnitFileState" && $2 { sub(/.service$/, "", unit["Id"]); print "unit", unit["Id"], unit["ActiveState"], $2 }'
