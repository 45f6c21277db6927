#!/usr/bin/env bash
# Builds the box or node image for the emulated host: fetch.sh PROVIDER [OPTION...]
# Runs natively, because emulation is slow. Afterwards, the user ada can use the provider but not
# sudo.
set -euo pipefail
provider=$1
shift
log=/var/log/fetch.log
password=$(head --bytes 18 /dev/urandom | base64)

# Runs a command as ada, with the PATH and umask of an ordinary user.
as_ada() { (cd /home/ada && umask 002 && runuser --user ada -- env PATH=/usr/local/bin:/usr/bin:/bin "$@"); }

# Types the password at the first prompt only, then keeps stdin open.
type_password() {
  until grep --quiet 'password for ada' "$log"; do sleep 1; done
  sleep 1
  echo "$password"
  sleep infinity
}

# Builds the box the way a user would: in a terminal, with sudo prompting for a password.
fetch_box() {
  echo "ada:$password" | chpasswd
  printf '%s\n' 'ada ALL=(ALL) ALL' 'Defaults passwd_timeout=1' > /etc/sudoers.d/ada
  : > "$log"
  chown ada: "$log"
  as_ada script --quiet --return --flush --command "quorate setup fetch ${*@Q}" "$log" < <(type_password 2> /dev/null)
}

# Run dockerd in its own network namespace to avoid disturbing the real host's daemon. Its
# containers then have no network access, so the build must run as root.
fetch_image() {
  unshare --net dockerd --bridge none --iptables=false &> /var/log/dockerd.log < /dev/null &
  dockerd=$!
  trap 'kill "$dockerd" && wait' EXIT
  timeout 120 bash -c 'until docker info &> /dev/null; do sleep 1; done'
  chown --recursive root: /home/ada
  HOME=/home/ada quorate setup fetch "$@" < /dev/null
  chown --recursive ada: /home/ada
}

# The docker and libvirt groups are equivalent to root, so grant only what the provider needs.
case $provider in
  virtualbox) usermod --groups vboxusers ada && fetch=fetch_box ;;
  libvirt) usermod --groups kvm,libvirt ada && fetch=fetch_box ;;
  docker) usermod --groups docker ada && fetch=fetch_image ;;
esac
"$fetch" --provider "$provider" "$@"
rm -f /etc/sudoers.d/ada
usermod --password '*' ada
