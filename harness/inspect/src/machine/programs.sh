#!/usr/bin/env bash
# Compares each running cluster component with the files that it would load after a restart, and
# queries etcd for its members.
# Read-only, and never prints keys. See records.rs for the output format. FAKE_ROOT is for tests.
#
# The machine may be overloaded, so avoid starting a process per file. Also avoid here-strings,
# which can create temporary files.
shopt -s nullglob extglob
export LC_ALL=C
exec 2> /dev/null
cd "${FAKE_ROOT-}/" || exit

# Grace period in seconds, during which a newly started program may write its own files.
startup=5
# Keyed by program: PID, executable, start time and last reload time (Unix seconds).
declare -A pids executables started loaded
# Flag values, keyed by "PROGRAM FLAG".
declare -A flags
# Keyed by "PROGRAM PATH": `required`, `optional`, or `live` (required and reloaded automatically).
declare -A files

record() {
  local IFS=$'\t'
  printf '%s\n' "$*"
}

add_program() { # PROGRAM PID
  local stat fields words word name
  read -r stat < "./proc/${2:-0}/stat" || return
  IFS=' ' read -ra fields < <(echo "${stat##*) }")
  pids[$1]=$2 started[$1]=$((booted + fields[19] / 100))
  loaded[$1]=${started[$1]}
  if [ "$1" = etcd ]; then
    mapfile -d '' words < "./proc/$2/environ"
    for word in "${words[@]}"; do
      name=${word%%=*} name=${name,,}
      [[ $name != etcd_* ]] || name=${name#etcd} flags["etcd -${name//_/-}"]=${word#*=}
    done
  fi
  name=
  mapfile -d '' words < "./proc/$2/cmdline"
  for word in "${words[@]}"; do
    case $word in
    -*=*) flags["$1 ${word%%=*}"]=${word#*=} ;;
    *) [[ $name != -* || $name == *=* ]] || flags["$1 $name"]=$word ;;
    esac
    name=$word
  done
  executables[$1]=${words[0]}
}

add_files() { # PROGRAM KIND PATH...
  local path
  for path in "${@:3}"; do
    path=${path#.}
    [[ $path == /* ]] || continue
    # The file may be part of the container image, or mounted from another path.
    [[ -e .$path || ! -e ./proc/${pids[$1]}/root$path ]] || continue
    [[ $2 == optional && ${files["$1 $path"]-} ]] || files["$1 $path"]=$2
  done
}

# Prints the first certificate in a PEM file, skipping any key. URL, if given, is an address that
# the certificate must be valid for.
certificate() { # PROGRAM PATH [URL]
  local line text=''
  while read -r line; do
    case $line in
    '-----BEGIN CERTIFICATE'*) text=' ' ;;
    '-----END CERTIFICATE'*) record certificate "$1" "$2" "${text//[[:space:]]/} ${3-}" && return ;;
    *) text+=${text:+$line} ;;
    esac
  done
}

# Adds the files referenced by a kubeconfig or KubeletConfiguration.
add_references() { # PROGRAM PATH
  local key value
  while read -r key value; do
    value=${value//[\"\']/}
    case $key in
    client-certificate-data:) echo "$value" | base64 --decode | certificate "$1" "$2" ;;
    client-certificate: | tlsCertFile:) certificate "$1" "$value" < ".$value" ;;&
    client-certificate: | client-key: | certificate-authority: | clientCAFile: | tlsCertFile: | tlsPrivateKeyFile: | resolvConf:) add_files "$1" live "$value" ;;
    esac
  done < ".$2"
}

# Prints the URL at which clients reach the API, unless a separate certificate may cover it.
api_endpoint() {
  [ -n "${flags["kube-apiserver --tls-sni-cert-key"]-}" ] || sed -n 's/^ *server: //p' ./etc/kubernetes/admin.conf | head -n 1
}

add_flag() { # PROGRAM FLAG VALUE
  [[ $3 == /* ]] || return
  case $2 in
  --bootstrap-kubeconfig | --log-file | --lock-file | --pid*) return ;;
  --resolv-conf) add_files "$1" live "$3" ;;
  *file | *config | *conf | *cert | *key | *certificate | -f) add_files "$1" required "$3" ;;
  esac
  case "$1 $2" in
  *' --kubeconfig' | 'kubelet --config') add_references "$1" "$3" ;;
  'etcd --peer-cert-file') certificate "$1" "$3" "${flags["etcd --initial-advertise-peer-urls"]-}" < ".$3" ;;
  'kube-apiserver --tls-cert-file') certificate "$1" "$3" "$(api_endpoint)" < ".$3" ;;
  *' --cert-file' | *' --tls-cert-file' | *' --etcd-certfile' | *-client-cert-file | *-client-certificate) certificate "$1" "$3" < ".$3" ;;
  # These files must match on all masters. Their digests are compared like flags, but not stored.
  'kube-apiserver --'@(encryption-provider-config|service-account-key-file|client-ca-file) | 'etcd --peer-trusted-ca-file') shared+=("$1 $3") ;;
  esac
}

# Prints the error if a program would reject its on-disk configuration. nginx is skipped, because
# `nginx -t` creates files.
validate() { # PROGRAM
  local output arguments executable=(timeout 5 ".${executables[$1]}")
  # Never run a wrapper script, which could have side effects.
  [[ ${executables[$1]} == */"$1" ]] || return
  case $1 in
  haproxy)
    mapfile -t arguments < <(tr '\0' '\n' < "./proc/${pids[$1]}/cmdline" | sed -n '/^-f$/{N;p}')
    output=$("${executable[@]}" -c "${arguments[@]}" 2>&1) || echo "$output" | grep -F ALERT
    ;;
  keepalived)
    # keepalived also exits with an error on warnings, so check its output instead.
    "${executable[@]}" -t --use-file "${flags["keepalived -f"]-/etc/keepalived/keepalived.conf}" 2>&1 |
      grep -E 'Line [0-9]+\)|^Disabling track script' | grep -v auth_pass
    ;;
  containerd)
    if output=$("${executable[@]}" --config "${flags["containerd --config"]-/etc/containerd/config.toml}" config dump 2>&1); then
      # Docker does not need the CRI plugin.
      [[ -z ${pids[kubelet]-} || ${pids[docker]-} ]] || echo "$output" | grep -E "^disabled_plugins = .*[\"'.]cri[\"']"
    else
      echo "$output" | grep '^containerd: '
    fi
    ;;
  kubelet)
    # kubelet parses its flags before it prints its version.
    mapfile -t arguments < <(kubelet_flags | grep '=')
    "${executable[@]}" "${arguments[@]}" --version 2>&1 | grep --only-matching 'unknown flag: [-a-z0-9]*'
    ;;
  esac
}

# Queries etcd with the local member's peer certificate. The endpoints used here need no quorum.
ask_etcd() { # URL [CURL-OPTION]...
  local certificate=${flags["etcd --peer-cert-file"]-}
  local ask=(curl --disable --silent --fail --insecure --noproxy '*' --max-time 3 "${@:2}" "$1")
  if [ -z "$certificate" ]; then
    "${ask[@]}"
  else
    # AppArmor's profile for curl does not let it open these files.
    "${ask[@]}" --cert <(cat "$certificate") --key <(cat "${flags["etcd --peer-key-file"]-}")
  fi
}

while read -r key value; do [ "$key" != btime ] || booted=$value; done < ./proc/stat
record now "$(date --iso-8601=seconds)"

# systemctl prints one block of KEY=VALUE lines per unit, separated by blank lines.
declare -A unit
while IFS='=' read -r key value; do
  if [ -n "$key" ]; then
    unit[$key]+="${unit[$key]:+ }$value"
    continue
  fi
  program=${unit[Id]%.service}
  if add_program "$program" "${unit[MainPID]}"; then
    read -ra paths < <(echo "${executables[$program]} ${unit[FragmentPath]} ${unit[DropInPaths]} ${unit[EnvironmentFiles]}")
    add_files "$program" optional "${paths[@]}" ./etc/"$program"/{,*.d/}*.{cfg,conf,toml}
    [[ $program != @(k3s|rke2)* ]] || add_files "$program" optional ./etc/rancher/*/config.yaml{,.d/*}
    # A reload keeps the main PID, but updates the unit's state change timestamp.
    reloaded=$((booted + ${unit[StateChangeTimestampMonotonic]:-0} / 1000000))
    ((reloaded < loaded[$program])) || loaded[$program]=$reloaded
  fi
  unit=()
done < <(systemctl show --property Id,MainPID,FragmentPath,DropInPaths,EnvironmentFiles,StateChangeTimestampMonotonic \
  {containerd,crio,docker,etcd,haproxy,keepalived,kubelet,nginx,k3s,k3s-agent,rke2-server,rke2-agent}.service && echo)
for program in etcd kube-{apiserver,controller-manager,scheduler}; do
  logs=(./var/log/pods/kube-system_"$program"-*)
  ((${#logs[@]})) && add_program "$program" "$(static_pod_pid "$program")"
done

shared=()
for key in "${!flags[@]}"; do add_flag "${key%% *}" "${key#* }" "${flags[$key]}"; done
for key in "${shared[@]}"; do
  digest=$(sha256sum < ".${key#* }") && record flag "${key%% *}" "${key#* }=${digest%% *}"
done

# Keyed by path: the file's ctime and file system type.
declare -A changed stored_on
paths=()
for key in "${!files[@]}"; do paths+=(".${key#* }"); done
while read -r value path; do changed[${path#.}]=$value; done < <(stat --dereference --format '%Z %n' "${paths[@]}")
while read -r value path; do stored_on[${path#.}]=$value; done < <(stat --file-system --format '%T %n' "${paths[@]}")
# These services write a resolv.conf to /run at each boot.
resolvers=(./etc/systemd/system/*.wants/@(systemd-resolved|NetworkManager|resolvconf).service)

declare -A to_validate
for key in "${!files[@]}"; do
  program=${key%% *} path=${key#* } kind=${files[$key]}
  if [ -z "${changed[$path]-}" ]; then
    [ "$kind" = optional ] || record missing "$program" "$path"
    continue
  fi
  if [[ $kind != optional && ${stored_on[$path]-} == @(tmpfs|ramfs) ]]; then
    [[ $path == *resolv.conf && ${#resolvers[@]} != 0 ]] || record volatile "$program" "$path"
  fi
  [ "$kind" != live ] || continue
  ((${changed[$path]} <= loaded[$program] + startup)) || record edited "$program" "$path"
  # A failed reload looks like a successful one, so compare with the start time instead.
  ((${changed[$path]} <= started[$program] + startup)) || to_validate[$program]=1
done
for program in "${!to_validate[@]}"; do
  read -r error < <(validate "$program") && record invalid "$program" "$error"
done

if [ -n "${pids[etcd]-}" ]; then
  read -r open path < <(find "./proc/${pids[etcd]}/fd" -lname '*.wal' -printf '%p %l\n')
  [[ $open && $(stat --file-system --format %T "$open") == @(tmpfs|ramfs) ]] && record etcd-in-memory "${path%/*}"
  urls=${flags["etcd --listen-client-urls"]-http://127.0.0.1:2379}
  if members=$(ask_etcd "${urls%%,*}/v3/cluster/member/list" --data '{}'); then
    record etcd-members "${members//[$'\t\n']/}"
    # etcd's own metrics keep reporting a peer as active after a firewall has cut it off.
    for url in $(echo "$members" | grep --only-matching --perl-regexp '"peerURLs": *\["\Khttps?://[\w.:\[\]-]+'); do
      record etcd-peer "$url" "$(ask_etcd "$url/version" --output /dev/null --write-out '%{time_connect}')" &
    done
    wait
  else
    record unknown 'the etcd member list' 'curl is missing, or etcd did not respond'
  fi
fi
exit 0
