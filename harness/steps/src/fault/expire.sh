#!/usr/bin/env bash
# Replaces a control plane certificate with an expired copy (`expire`) or with the original
# (`renew`), and restarts the component that uses it.
# Usage: expire.sh expire|renew CERTIFICATE ADDRESS
verb=$1 name=$2 address=$3
pki=/etc/kubernetes/pki
program=kube-apiserver ca=$pki/ca port=
pid() { static_pod_pid "$program"; }
case $name in
apiserver)
  # The process does not exist after a crash.
  port=$(xargs -0 -n 1 < "/proc/$(pid)/cmdline" 2> /dev/null | sed -n 's/^--secure-port=//p' || true)
  port=${port:-6443}
  ;;
apiserver-etcd-client) ca=$pki/etcd/ca ;;
etcd-server) program=etcd ca=$pki/etcd/ca port=2379 ;;
etcd-peer) program=etcd ca=$pki/etcd/ca port=2380 ;;
esac
file=$pki/${name/#etcd-/etcd/}
original=/etc/kubernetes/quorate-stopped/$name.crt

end_of() { openssl x509 -noout -enddate | cut -d = -f 2; }
served() { timeout 5 openssl s_client -connect "$address:$port" < /dev/null 2> /dev/null | end_of 2> /dev/null || true; }
is_used() { [ -z "$port" ] || [ "$(served)" = "$(end_of < "$file.crt")" ]; }

# Prints a copy of the certificate whose validity period is in the past.
expired() {
  local work status=0
  work=$(mktemp -d)
  touch "$work/index"
  cat > "$work/config" << END
[ca]
default_ca = own
[own]
database = $work/index
new_certs_dir = $work
rand_serial = yes
default_md = sha256
unique_subject = no
copy_extensions = copyall
policy = any
[any]
commonName = optional
END
  {
    openssl x509 -x509toreq -copy_extensions copyall -in "$file.crt" -signkey "$file.key" -out "$work/request"
    openssl ca -batch -notext -preserveDN -config "$work/config" -cert "$ca.crt" -keyfile "$ca.key" -in "$work/request" \
      -startdate 20200101000000Z -enddate 20200102000000Z -out "$work/new"
  } 2> "$work/log" || tail -n 3 "$work/log" >&2
  cat "$work/new" || status=1
  rm -rf "$work"
  return "$status"
}

case $verb in
expire)
  looking
  [ ! -e "$original" ] || refuse "$original is left over from an earlier fault: compare it with $file.crt, and remove it"
  is_used || refuse "$program does not use $file.crt"
  new=$(expired) || refuse "cannot sign an expired copy of $file.crt"
  changing
  mkdir -p "$(dirname "$original")"
  cp -p "$file.crt" "$original"
  sync "$original"
  ;;
renew)
  [ -s "$original" ] || gone "$file.crt was replaced"
  # Keep a certificate that was renewed while the fault was active.
  if openssl x509 -noout -checkend 0 -in "$file.crt" > /dev/null; then
    rm "$original"
    gone "$file.crt was renewed"
  fi
  new=$(cat "$original")
  ;;
esac
echo "$new" > "$file.crt"
before=$(pid)
[ -z "$before" ] || kill -KILL "$before" || true
# kubelet's crash loop back-off lasts up to five minutes.
end=$((SECONDS + 310))
while [ "$SECONDS" -lt "$end" ]; do
  now=$(pid)
  if [ -n "$now" ] && [ "$now" != "$before" ] && is_used; then
    [ "$verb" = expire ] || rm "$original"
    echo "$program (pid $now) uses $file.crt, which is valid until $(end_of < "$file.crt")"
    exit 0
  fi
  sleep 1
done
fail "$program does not use the new $file.crt"
