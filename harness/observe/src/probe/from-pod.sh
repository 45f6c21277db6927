#!/usr/bin/env bash
# Uses an application four times a second, from Quorate's pod on this machine: from-pod.sh URL|HOST:PORT|NAME|kubernetes:ADDRESS [ATTEMPTS [CLIENT]]
# A number of ATTEMPTS is made at once. A CLIENT is the text of reused.pl, which then makes the attempts.
# Prints a line for each attempt: how many milliseconds it took, and the error if there was one. Fails if it cannot try.
set -euo pipefail
case $1 in
http://* | https://* | kubernetes:*) programs=(curl) ;;
*:*) programs=(timeout) ;;
*) programs=(timeout getent) ;;
esac
if [ -n "${3:-}" ]; then programs=(perl); fi
for program in grep sed nsenter unshare "${programs[@]}"; do "$program" --version > /dev/null; done
# Prints the folder with the service account of a process. In many images, /var/run is a link that leads out of /proc/PID/root.
account_of() {
  for folder in "/proc/$1/root"/{run,var/run}/secrets/kubernetes.io/serviceaccount; do
    if [ -s "$folder/token" ]; then echo "$folder" && return; fi
  done
  return 1
}
if [[ $1 == kubernetes:127.0.0.1:* ]]; then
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
  if [[ $1 == kubernetes:* ]] && ! account=$(account_of "$pod"); then
    echo "the pod of the DaemonSet quorate-observer has no token of a service account" >&2
    exit 1
  fi
fi
exec nsenter --target "$pod" --net unshare --mount bash -s -- "$pod" "$1" "${2:-}" "${3:-}" "${account:-}" << 'EOF'
# Names are looked up as in a pod of the namespace `default`. The file is a copy, because mounts cannot be taken from another mount namespace.
files=/proc/$1/root
if [ -e "$files/etc/resolv.conf" ]; then
  mount -t tmpfs tmpfs /mnt && sed 's/^search [^. ]*\.svc\./search default.svc./' "$files/etc/resolv.conf" > /mnt/resolv.conf &&
    mount --bind /mnt/resolv.conf /etc/resolv.conf || exit
fi
if [ -n "$4" ]; then exec perl -e "$4" "$2" "$files"; fi
account=$5
# Some API servers tell only known clients whether they are ready, so a machine uses the certificate of its kubelet.
credentials=()
for certificate in /var/lib/kubelet/pki/kubelet-client-current.pem /var/lib/rancher/{k3s,rke2}/agent/client-kubelet.crt; do
  if [ -e "$certificate" ]; then credentials=(--cert "$certificate" --key "${certificate/%crt/key}"); fi
done
get() { curl --silent --show-error --fail --noproxy '*' --max-time 4 --output /dev/null "$@"; }
try() {
  case $1 in
  http://* | https://*) get "$1" ;;
  kubernetes:127.0.0.1:*) get --insecure "${credentials[@]}" "https://${1#*:}/readyz" ;;
  # Every account may ask for /livez, which fails without etcd. The kubelet replaces the token, so it is read each time.
  kubernetes:*) get --cacert "$account/ca.crt" --header @- "https://${1#*:}/livez" <<< "Authorization: Bearer $(< "$account/token")" ;;
  *:*) timeout 4 bash -c ': > "/dev/tcp/$1/$2"' bash "${1%:*}" "${1##*:}" ;;
  *) timeout 4 getent --service dns ahosts "$1" > /dev/null || { status=$?; [ $status != 2 ] || echo "no address found"; return $status; } ;;
  esac
}
left=$3
# Until the pod ends, or nobody reads the output any more.
while [ -e "$files" ] && [ "$left" != 0 ] && echo; do
  {
    started=${EPOCHREALTIME/./}
    status=0
    error=$(try "$2" 2>&1) || status=$? error=${error:-no answer}
    # With such a status, the program did not start, or was killed.
    [ "$status" -lt 125 ] || exit
    # A pod that has ended has lost its files and its network.
    [ "$status" = 0 ] || [ -e "$files" ] || exit
    echo "$(((${EPOCHREALTIME/./} - started) / 1000)) $error"
  } &
  if [ -n "$left" ]; then left=$((left - 1)); else sleep 0.25; fi
done
wait
EOF
