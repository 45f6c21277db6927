#!/usr/bin/env bash
# Gives a machine another address on the private network, and prints the proof:
#   change-address.sh change ADDRESS LAST PEER...
#   change-address.sh restore ADDRESS
# LAST is the last number of the first address to try.
verb=$1 address=$2
shift 2
state=/run/quorate/address

find_interface() { ip -o -4 address show to "$1" | awk '{ print $2; exit }'; }
answers() { ping -n -q -c 1 -W 1 "$1" > /dev/null 2>&1; }
# The routes through an interface disappear with its last address.
add_routes() {
  while read -r -a route; do ip route replace "${route[@]}" dev "$interface"; done
}

case $verb in
change)
  looking
  interface=$(interface_of "$address")
  length=$(ip -o -4 address show to "$address" | awk '{ sub(".*/", "", $4); print $4; exit }')
  first=$1
  shift
  for last in $(seq "$first" -20 2) none; do
    new=${address%.*}.$last
    [ "$last" = none ] || answers "$new" || break
  done
  [ "$last" != none ] || fail "no address near $address is free"
  changing
  mkdir -p "$state"
  ip -4 route show dev "$interface" | sed -n '/ via \|^default/p' > "$state/routes"
  echo "$interface $length $new" > "$state/change"
  ip address delete "$address/$length" dev "$interface"
  ip address add "$new/$length" dev "$interface"
  sed 's/ src [^ ]*//' "$state/routes" | add_routes
  for peer in "$@"; do
    if answers "$peer"; then
      echo "$interface has the address $new instead of $address; $peer answers"
      exit
    fi
  done
  fail "no machine answers at the new address $new"
  ;;
restore)
  [ -e "$state/change" ] || gone "the machine has its old address again"
  read -r interface length new < "$state/change"
  # Somebody else may have restored the old address, for example a DHCP client.
  restored=$(find_interface "$address")
  # This can delete the old address too, because both are in one network.
  if [ -n "$(find_interface "$new")" ]; then ip address delete "$new/$length" dev "$interface"; fi
  if [ -z "$(find_interface "$address")" ]; then ip address add "$address/$length" dev "$interface"; fi
  add_routes < "$state/routes"
  rm -r "$state"
  [ -z "$restored" ] || gone "the machine had its old address again"
  echo "$interface has the address $address again"
  ;;
esac
