#!/usr/bin/env bash
# Lets keepalived give the virtual address to a balancer with a running HAProxy: keepalived.sh ADDRESS/LENGTH OWN-ADDRESS OTHER...
set -euo pipefail
address=$1 own=$2
shift 2
interface=$(ip -o -4 address show to "$own" | awk '{ print $2; exit }')
cat > /etc/keepalived/keepalived.conf << END
global_defs {
    enable_script_security
    script_user root
}
vrrp_script haproxy {
    script "/usr/bin/pgrep -x haproxy"
    interval 1
    fall 2
}
vrrp_instance api {
    state BACKUP
    nopreempt
    interface $interface
    virtual_router_id 51
    priority 100
    unicast_src_ip $own
    unicast_peer {
$(printf '        %s\n' "$@")
    }
    virtual_ipaddress {
        $address
    }
    track_script {
        haproxy
    }
}
END
systemctl enable --quiet keepalived
systemctl restart keepalived
