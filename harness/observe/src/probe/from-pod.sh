#!/usr/bin/env bash
# Acts as Quorate's pod on this machine: with its network, its DNS settings and its token. Fails if it cannot.
#
#   from-pod.sh send URL|HOST:PORT|NAME|kubernetes:ADDRESS INTERVAL [ATTEMPTS]
#     Prints a line for each attempt: how many milliseconds it took, and the error if there was one. $HEADERS has a header on each line.
#   from-pod.sh keep_alive HOST:PORT KEEPALIVE.PL
#     Prints the same lines for one connection that stays open.
#   from-pod.sh relay HOST PORT
#     Connects standard input and output to a server. Prints one byte first: `+` if it is connected, and `?` if not.
set -euo pipefail

get() { curl --silent --show-error --fail --noproxy '*' --max-time 4 --output /dev/null "$@"; }

# Some API servers tell only known clients whether they are ready, so a machine uses the certificate of its kubelet.
get_as_kubelet() {
  local credentials=()
  for certificate in /var/lib/kubelet/pki/kubelet-client-current.pem /var/lib/rancher/{k3s,rke2}/agent/client-kubelet.crt; do
    if [ -e "$certificate" ]; then credentials=(--cert "$certificate" --key "${certificate/%crt/key}"); fi
  done
  get --insecure "${credentials[@]}" "$1"
}

# shellcheck disable=SC2016 # The inner shell expands its own arguments.
try() {
  case $1 in
  http://* | https://*) get --header @- "$1" <<< "${HEADERS-}" ;;
  kubernetes:127.0.0.1:*) get_as_kubelet "https://${1#*:}/readyz" ;;
  # Every account may ask for /livez, which fails without etcd. The kubelet replaces the token, so it is read each time.
  kubernetes:*) get --cacert "$account/ca.crt" --header @- "https://${1#*:}/livez" <<< "Authorization: Bearer $(< "$account/token")" ;;
  *:*) timeout 4 bash -c ': > "/dev/tcp/$1/$2"' bash "${1%:*}" "${1##*:}" ;;
  *) timeout 4 getent --service dns ahosts "$1" > /dev/null || { status=$?; [ "$status" != 2 ] || echo "no address found"; return "$status"; } ;;
  esac
}

attempt() {
  local started=${EPOCHREALTIME/./} status=0 error
  error=$(try "$1" 2>&1) || status=$? error=${error:-no answer}
  # With such a status, the program did not start, or was killed.
  [ "$status" -lt 125 ] || return
  # A pod that has ended has lost its files and its network.
  [ "$status" = 0 ] || [ -e "$files" ] || return
  echo "$(((${EPOCHREALTIME/./} - started) / 1000)) $error"
}

send() {
  local left=${3:--1}
  # Until the pod ends, or nobody reads the output any more.
  while [ -e "$files" ] && ((left-- != 0)) && echo; do
    attempt "$1" &
    sleep "$2"
  done
  wait
}

keep_alive() { exec perl -e "$2" "$1" "$files"; }

# Runs in a process of its own, which is killed if it has no connection after three seconds.
carry() {
  local own=$BASHPID timer status
  { sleep 3 && kill "$own"; } < /dev/null > /dev/null 2>&1 &
  timer=$!
  exec 3<> "/dev/tcp/$1/$2"
  status=$?
  kill "$timer"
  wait "$timer"
  [ "$status" = 0 ] || return
  printf +
  cat <&3 &
  cat <&0 >&3 &
  while [ -e "$files" ]; do sleep 1; done < /dev/null > /dev/null 2>&1 &
  wait -n
  jobs -p | xargs kill 2> /dev/null
  return 0
}

relay() { (carry "$@") || { [ -e "$files" ] && printf '?'; }; }

# Names are looked up as in a pod of the namespace `default`. The file is a copy, because mounts cannot be taken from another mount namespace.
use_dns_of_pod() {
  [ -e "$files/etc/resolv.conf" ] || return 0
  mount -t tmpfs tmpfs /mnt && sed 's/^search [^. ]*\.svc\./search default.svc./' "$files/etc/resolv.conf" > /mnt/resolv.conf &&
    mount --bind /mnt/resolv.conf /etc/resolv.conf
}

# Prints the folder with the service account of a process. In many images, /var/run is a link that leads out of /proc/PID/root.
account_of() {
  for folder in "/proc/$1/root"/{run,var/run}/secrets/kubernetes.io/serviceaccount; do
    if [ -s "$folder/token" ]; then echo "$folder" && return; fi
  done
  return 1
}

case $1-$2 in
relay-*) programs=(xargs) ;;
keep_alive-*) programs=(perl) ;;
send-http://* | send-https://* | send-kubernetes:*) programs=(curl) ;;
*:*) programs=(timeout) ;;
*) programs=(timeout getent) ;;
esac
for program in grep sed nsenter unshare "${programs[@]}"; do "$program" --version > /dev/null; done
if [[ $2 == kubernetes:127.0.0.1:* ]]; then
  # The machine itself is the client of its own balancer.
  pod=1
else
  while IFS=/ read -r _ _ pid _; do
    # The first process of a container has the id 1 there. Its children may end at any time.
    if grep -qs '^NSpid:.*[[:space:]]1$' "/proc/$pid/status"; then pod=$pid; fi
  done < <(grep -lsxz QUORATE_OBSERVER=1 /proc/[0-9]*/environ)
  if [ -z "${pod:-}" ]; then
    echo "no pod of the DaemonSet quorate-observer runs here" >&2
    exit 1
  fi
  if [[ $2 == kubernetes:* ]] && ! account=$(account_of "$pod"); then
    echo "the pod of the DaemonSet quorate-observer has no token of a service account" >&2
    exit 1
  fi
fi
export files=/proc/$pod/root account
exec nsenter --target "$pod" --net unshare --mount bash -c "$(declare -f); use_dns_of_pod && \"\$@\"" from-pod.sh "$@"
