#!/usr/bin/env bash
# Tests the network fault scripts with real packets. Runs as root in new user, network and mount
# namespaces, and creates three machines on a bridge, with a pod on each of the first two.
# Usage: network.sh SCRIPT_DIRECTORY TEST
# shellcheck disable=SC2317,SC2329 # the second argument calls the tests
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
scripts=$1

mount -t tmpfs tmpfs /run
ip link add switch type bridge
ip link set switch up

on() { ip netns exec "$@"; }
add_machine() { # NUMBER
  ip netns add "m$1"
  ip link add "port$1" type veth peer name eth1 netns "m$1"
  ip link set "port$1" master switch up
  ip -netns "m$1" -batch - << END
link set lo up
link set eth1 up
address add 192.0.2.$1/24 broadcast + dev eth1
address add 192.0.2.1$1/32 dev eth1
END
  on "m$1" sysctl --quiet --write net.ipv4.ip_forward=1 net.ipv4.icmp_echo_ignore_broadcasts=0
}
add_pod() { # MACHINE OTHER_MACHINE
  ip netns add "pod$1"
  ip -netns "m$1" -batch - << END
link add pod type veth peer name eth0 netns pod$1
link set pod up
address add 10.244.$1.1/24 dev pod
route add 10.244.$2.0/24 via 192.0.2.$2
END
  ip -netns "pod$1" -batch - << END
link set lo up
link set eth0 up
address add 10.244.$1.2/24 dev eth0
route add default via 10.244.$1.1
END
}
for number in 1 2 3; do add_machine "$number"; done
add_pod 1 2
add_pod 2 1

die() {
  echo "line ${BASH_LINENO[1]}: $1" >&2
  exit 1
}
# Runs a script on m1, where pod1 is the only pod: expect STATUS TEXT SCRIPT ARGUMENT...
expect() {
  local output status=0 fakes
  # shellcheck disable=SC2016 # for the script
  fakes='quorate_processes() { [ ! -e /run/netns/pod1 ] || echo 1 1; }; quorate_oldest() { cut -d " " -f 2; }
    ip() { if [ "$1 ${2-}" = "netns identify" ]; then echo pod1; else command ip "$@"; fi; }'
  output=$(nsenter --net=/run/netns/m1 bash -c "$(cat "$scripts"/{common,nft}.sh)
    $fakes
    $(cat "$scripts/$3.sh")" bash "${@:4}" 2>&1) || status=$?
  [[ $status == "$1" && $output =~ $2 ]] || die "exit status $status: $output"
}
# Nothing listens, so a refused connection proves that packets pass in both directions.
# Usage: reaches|hangs NAMESPACE ADDRESS [PORT]
connect() { on "$1" timeout "$4" bash -c ": < /dev/tcp/$2/${3:-80}" 2>&1 || echo "status $?"; }
reaches() { [[ $(connect "$1" "$2" "${3-}" 10) == *refused* ]] || die "$1 does not reach $2"; }
hangs() { [ "$(connect "$1" "$2" "${3-}" 0.3)" = 'status 124' ] || die "the connection from $1 to $2 does not hang"; }
sends_without_error() { on "$1" bash -c "echo > /dev/udp/$2/${3:-80}" || die "$1 notices the loss"; }
has_no_tables() { [ -z "$(on "$1" nft list tables)" ] || die "$1 still has tables"; }
echo_requests() { on "$1" cat /proc/net/snmp | awk '$1 == "Icmp:" && !column { while ($++column != "InEchos"); next } $1 == "Icmp:" { print $column }'; }
has_received() { test "$(echo_requests "$1")" "$2" "$3" || die "$1 has received $(echo_requests "$1") pings"; }
accept_everything() {
  on m1 nft 'table ip firewall {
    chain incoming { type filter hook prerouting priority -400; accept; }
    chain outgoing { type filter hook postrouting priority -400; accept; }
  }'
}
dropped='@result dropped-packets=[1-9]'
pod=app/uid/10.244.1.2

partition() {
  expect 0 'before: 192.0.2.2; answers now: none' network partition 192.0.2.1 both 192.0.2.3 192.0.2.2
  expect 4 'an earlier partition' network partition 192.0.2.1 both 192.0.2.3 192.0.2.2
  accept_everything
  for address in 192.0.2.2 192.0.2.12 10.244.2.2; do
    hangs m1 "$address"
    hangs pod1 "$address"
    sends_without_error m1 "$address"
  done
  hangs m2 192.0.2.11
  reaches m1 192.0.2.3
  on m1 nft delete table ip firewall
  expect 0 "$dropped.*answers now: 192.0.2.2" network restore 192.0.2.1 partition 192.0.2.2
  reaches pod1 10.244.2.2
  has_no_tables m1
}

one_way_partition() {
  local before
  expect 0 'now: none' network partition 192.0.2.1 out 192.0.2.3 192.0.2.2
  before=$(echo_requests m2)
  on m1 ping -b -c 1 -W 10 192.0.2.255
  on m2 ping -c 1 -W 0.3 192.0.2.1 || true
  has_received m2 -eq "$before"
  has_received m3 -gt 0
  expect 0 "$dropped" network restore 192.0.2.1 partition

  expect 0 'now: none' network partition 192.0.2.1 in - 192.0.2.2
  has_received m2 -gt "$before"
  hangs m2 192.0.2.1
  expect 0 "$dropped" network restore 192.0.2.1 partition
}

peer_that_starts_later() {
  ip link set port2 down
  expect 0 'before: none' network partition 192.0.2.1 both 192.0.2.3 192.0.2.2
  ip link set port2 up
  hangs m2 192.0.2.1
  on m2 ping -c 1 -W 1 192.0.2.1 || true
  hangs m1 192.0.2.12
  expect 0 "$dropped" network restore 192.0.2.1 partition
}

block() {
  expect 0 'ports 2379 2380' network block 192.0.2.1 in 2379 2380
  hangs m2 192.0.2.1 2380
  hangs m2 10.244.1.2 2379
  reaches m2 192.0.2.1 80
  reaches m1 192.0.2.2 2380
  reaches m1 192.0.2.1 2380
  expect 0 "$dropped" network restore 192.0.2.1 block
  reaches m2 192.0.2.1 2380

  expect 0 'ports 2380' network block 192.0.2.1 out 2380
  hangs m1 192.0.2.2 2380
  hangs pod1 10.244.2.2 2380
  reaches m2 192.0.2.1 2380
  expect 0 "$dropped" network restore 192.0.2.1 block
  has_no_tables m1
}

ipv6_and_tunnels() {
  local number
  for number in 1 2; do
    ip -netns "m$number" -batch - << END
address add 2001:db8::$number/64 dev eth1 nodad
address add fe80::$number/64 dev eth1 nodad
link add overlay type vxlan id 7 remote 192.0.2.$((3 - number)) dstport 4789
address add 10.244.0.$number/24 dev overlay
link set overlay up
END
  done
  reaches m1 2001:db8::2
  expect 0 'now: none' network partition 192.0.2.1 both 192.0.2.3 192.0.2.2 2001:db8::2
  for address in 2001:db8::2 fe80::2%eth1 10.244.0.2; do
    hangs m1 "$address"
    sends_without_error m1 "$address"
  done
  expect 0 "$dropped" network restore 192.0.2.1 partition
  expect 0 '' network block 192.0.2.1 both 2380
  for address in 2001:db8::2 10.244.0.2; do
    reaches m1 "$address" 80
    hangs m1 "$address" 2380
  done
  hangs m2 10.244.0.1 2380
  expect 0 "$dropped" network restore 192.0.2.1 block
}

changed_rules() {
  expect 0 '' network block 192.0.2.1 both 2380
  expect 0 '@result dropped-packets=0' network restore 192.0.2.1 block
  expect 0 '' network block 192.0.2.1 both 2380
  on m1 nft flush chain netdev quorate-block incoming
  expect 6 'some rules' network restore 192.0.2.1 block
  expect 0 '' network block 192.0.2.1 both 2380
  on m1 nft flush ruleset
  expect 3 'ended early' network restore 192.0.2.1 block
  expect 0 '' in-pods isolate-1 isolate -- "$pod"
  on pod1 nft flush ruleset
  expect 3 'ended early' in-pods isolate-1 restore
  has_no_tables m1
}

lost_firewall() {
  local change
  look() { on m1 bash src/cluster/firewall.sh /run/firewall.nft; }
  {
    printf 'define gateway = 192.0.2.2\ndefine login_network = 192.0.2.0/24\n'
    sed -e '/{%- for/,/{%- endfor/d' -e 's/{{ host }}/198.51.100.1/' ../builder/src/provision/firewall.nft
  } > /run/firewall.nft
  on m1 nft --file /run/firewall.nft
  # Neither a refused connection nor another table is a change.
  on m1 nft 'add element inet quorate-firewall refused { 192.0.2.1 . 192.0.2.3 . tcp . 80 }; add table ip other'
  [[ -z $(look) ]]
  for change in 'flush ruleset' 'flush chain inet quorate-firewall leaving' 'insert rule inet quorate-firewall check accept' \
    'add table inet quorate-firewall { flags dormant; }'; do
    on m1 nft "$change"
    [[ $(look) == lost ]]
    [[ -z $(look) ]]
  done
}

broken_nft() {
  mkdir /run/bin
  ln --symbolic /bin/false /run/bin/nft
  PATH=/run/bin:$PATH expect 4 'install the package nftables' network block 192.0.2.1 both 2380
  PATH=/run/bin:$PATH expect 4 'install the package nftables' in-pods isolate-1 isolate -- "$pod"
  expect 0 '' network block 192.0.2.1 both 2380
  PATH=/run/bin:$PATH expect 1 '' network restore 192.0.2.1 block
  expect 0 '' network restore 192.0.2.1 block
  expect 0 '' in-pods isolate-1 isolate -- "$pod"
  PATH=/run/bin:$PATH expect 1 'cannot list' in-pods isolate-1 restore
  expect 0 '' in-pods isolate-1 restore
  has_no_tables pod1
}

faults_in_a_pod() {
  expect 0 'app drops packets' in-pods block-1 block out 53,80 -- "$pod"
  hangs pod1 192.0.2.2 80
  sends_without_error pod1 192.0.2.2 53
  reaches pod1 192.0.2.2 81
  reaches m1 10.244.1.2 80
  expect 0 "$dropped.*packets\$" in-pods block-1 restore
  has_no_tables pod1

  expect 0 'app drops all packets' in-pods isolate-1 isolate -- "$pod"
  hangs m1 10.244.1.2
  hangs pod1 10.244.2.2
  reaches pod1 10.244.1.2
  ip -netns m1 link delete pod
  ip netns delete pod1
  expect 0 "pods-remaining=0.*$dropped" in-pods isolate-1 restore
  [ -z "$(ls /run/quorate)" ] || die 'files are left'
}

"$2"
