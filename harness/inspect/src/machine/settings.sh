#!/usr/bin/env bash
# Prints this machine's units, routes, firewall rules and failover-related settings. Only selected
# lines of each file are printed, because the rest may contain secrets. Flag values may be secret
# too, and must not be stored.
# Read-only. See records.rs for the output format. FAKE_ROOT is for tests.
# Usage: settings.sh MANIFESTS
shopt -s nullglob globstar
export LC_ALL=C
exec 2> /dev/null
cd "${FAKE_ROOT-}/" || exit
manifests=.${1:-/nonexistent}

show() { # PATTERN FILE...
  grep --with-filename --extended-regexp -- "$@" /dev/null | sed -E 's/[[:space:]]+/ /g; s/^\.([^:]*): ?(- )?/file\t\1\t/'
}

flags='etcd-servers|anonymous-auth|advertise-address|secure-port|endpoint-reconciler-type|apiserver-count|node-monitor-|leader-elect|controllers'
etcd_flags='election-timeout|quota-backend-bytes|force-new-cluster'
show "^ *- --($flags|$etcd_flags)|^kind:" "$manifests"/*.y{a,}ml
show '^ *server:' ./etc/kubernetes/{admin,kubelet,controller-manager,scheduler}.conf ./var/lib/rancher/*/agent/kubeproxy.kubeconfig
sections='defaults\b|(backend|frontend|listen|upstream) '
show "^\s*($sections|(default-)?server\s+[^{ ]|option (httpchk|tcp-check|ssl-hello-chk|redispatch)|http-check (connect|expect)|proxy_(connect_timeout|next_upstream))" \
  ./etc/haproxy/**/*.cfg ./etc/nginx/**/*.conf
show '^\s*(priority|weight|nopreempt|advert_int|interval|fall|track_|include)' ./etc/keepalived/keepalived.conf
show '^(KillMode=(control-group|mixed)|(BindsTo|PartOf|Requires)=.*(containerd|crio|kubelet))' ./etc/systemd/system/{containerd,crio,kubelet}.service{,.d/*.conf}
show '^[^#]' ./etc/hosts ./proc/sys/{kernel/hostname,net/ipv4/ip_forward,net/bridge/bridge-nf-call-iptables}

grep --with-filename '^ *- --' "$manifests"/*.yaml /dev/null | sed -E 's#^[^:]*/([^:]*)\.yaml: *- #flag\t\1\t#'
kubelet_flags | sed 's/^/flag\tkubelet\t/'
# As a unit, etcd takes its flags from variables: ETCD_ELECTION_TIMEOUT sets --election-timeout.
if systemctl is-enabled --quiet etcd; then
  unit_environment etcd | while IFS='=' read -r name value; do
    [[ $name == ETCD_* ]] || continue
    name=${name#ETCD_} name=${name,,} name=${name//_/-} value=${value//[\"\']/}
    printf 'flag\tetcd\t--%s=%s\n' "$name" "$value"
    if [[ $name =~ ^($etcd_flags)$ ]]; then printf 'file\tetcd.service\t--%s=%s\n' "$name" "$value"; fi
  done
fi
# Settings in files are compared like flags. So are the manifest file names, because kubelet also
# loads stray files such as backups.
for file in "$manifests"/*; do printf 'flag\tkubelet\t%s\n' "${file#.}"; done
sed -nE 's/^ *(\w+): (.+)/flag\tkubelet\t\1=\2/p' "$(kubelet_config)"
sed -nE 's/^\s*(\w+) *= *(.+)/flag\tcontainerd\t\1=\2/p' ./etc/containerd/config.toml
sed -nE 's/^\s*(virtual_router_id|auth_pass|advert_int)\s+(.+)/flag\tkeepalived\t\1=\2/p' ./etc/keepalived/keepalived.conf

ip -4 -oneline route show | sed -nE 's/ +$//; s/^[0-9]/route\t&/p'

# Rules and policies that drop packets, with their counters, excluding those of Kubernetes, network
# plugins and Quorate.
iptables-save --counters | grep -vE 'KUBE-|cali-|CILIUM|quorate' |
  sed -nE 's/^:([A-Z]+) DROP (\[.*)/\2 -P \1 DROP/; s/^\[([0-9]+):[0-9]+\] (-P .*|.* -j (DROP|REJECT).*)/drop\t\1\t\2/p'
[ "${PIPESTATUS[0]}" = 0 ] || printf 'unknown\tthe firewall\tiptables-save is missing or failed\n'

# Core units are always reported. Other units matter only if a reboot would start or stop them.
core=({containerd,crio,etcd,haproxy,keepalived,kubelet,nginx,k3s,k3s-agent,rke2-server,rke2-agent,k0scontroller,k0sworker}.service)
others=({cri-docker,docker,firewalld,iptables,netfilter-persistent,nftables,systemd-resolved,ufw}.service)
for file in ./etc/systemd/system/*[^@].service; do
  [[ -L $file || $file == */quorate-* ]] || others+=("${file##*/}")
done
systemctl show --property Id,ActiveState,UnitFileState,WantedBy,RequiredBy,TriggeredBy,Type,RemainAfterExit,ConditionResult,ConditionTimestampMonotonic \
  -- "${core[@]}" "${others[@]}" | awk -v RS= -v FS='\n' -v OFS='\t' -v core=" ${core[*]} " '
  {
    split("", unit)
    for (i = 1; i <= NF; i++) unit[substr($i, 1, index($i, "=") - 1)] = substr($i, index($i, "=") + 1)
    name = unit["Id"]; state = unit["ActiveState"]; at_boot = unit["UnitFileState"]
    if (at_boot == "" || seen[name]++) next
    wanted_by = unit["WantedBy"] " " unit["RequiredBy"] " " unit["TriggeredBy"]
    if (at_boot == "disabled" && wanted_by ~ /\.(service|socket|timer|path)/) at_boot = "indirect"
    is_core = index(core, " " name " ")
    sub(/\.service$/, "", name)
    has_finished = unit["ConditionTimestampMonotonic"] != 0 &&
      (unit["ConditionResult"] == "no" || unit["Type"] == "oneshot" && unit["RemainAfterExit"] == "no")

    if (is_core) print "unit", name, state, at_boot
    else if (state == "active" && at_boot ~ /^(disabled|masked|enabled-runtime)/) print "boot", "lost-unit", name, ""
    else if (state == "inactive" && at_boot == "enabled" && wanted_by ~ /(sysinit|basic|multi-user)\.target/ && !has_finished) print "boot", "new-unit", name, ""
  }'
[ "${PIPESTATUS[0]}" = 0 ] || printf 'unknown\tthe systemd units\tsystemctl is missing or failed\n'
