//! Fixes for machines, etcd, the control plane and its load balancer.

use std::fmt::Display;

use quorate_model::haproxy::TLS_CHECK;

/// The shortest grace period that tolerates two missed renewals of a node's Lease.
const SHORT_GRACE_SECONDS: u64 = 30;

pub(crate) const RESTART_ONE_AT_A_TIME: &str =
    "restart one API server at a time, and wait until the new one answers `/readyz` with `ok`";
pub(crate) const UNDO_EDIT: &str = "undo or correct that change";
pub(crate) const KEEP_ETCD_DATA: &str =
    "keep etcd's data directory across reboots, and do not run etcd with `--force-new-cluster`";
pub(crate) const DISARM_ALARM: &str =
    "resolve the cause of the alarm, then run `etcdctl alarm disarm`";
pub(crate) const OPEN_PORT: &str =
    "open the port to all cluster machines, in both the active rules and the rules loaded at boot";
pub(crate) const CORRECT_BOOT_FIREWALL: &str =
    "correct the firewall rules loaded at boot, for example in /etc/iptables";
pub(crate) const ADD_ROUTES_AT_BOOT: &str =
    "add the routes at boot, or fix the network plugin that manages them";
pub(crate) const KEEP_WEBHOOK_CERTIFICATE: &str = "give the webhook a certificate that survives restarts, or let it update its `caBundle` at each start";
pub(crate) const STOP_API_SERVER_FIRST: &str = "stop a master's API server before its etcd member. An API server without etcd keeps its watches open, but sends no updates";
pub(crate) const ADD_CHECK: &str = "set `check` on each `server` line";
pub(crate) const CHECK_SOONER: &str = "set `inter 1s fall 2` on each `server` line";
pub(crate) const CLOSE_SESSIONS: &str = "set `on-marked-down shutdown-sessions` on each `server` line. In a topology, that is `shutdown-sessions: true` under `load-balancer`";
pub(crate) const LIST_KNOWN_MASTERS: &str =
    "list the masters by the names or addresses that the cluster file uses";
pub(crate) const SHORTEN_NGINX_TIMEOUT: &str = "set `proxy_connect_timeout 1s`";
pub(crate) const RUN_THREE_MASTERS: &str = "run all control plane components on three masters";
pub(crate) const REMOVE_FORCE_NEW_CLUSTER: &str =
    "remove the flag; it is needed only for the first start after disaster recovery";
pub(crate) const USE_LEASE_RECONCILER: &str =
    "remove the flag; the default, `lease`, drops a failed API server after 15 s";
pub(crate) const ENABLE_NODE_LIFECYCLE: &str = "enable the node lifecycle controller";
pub(crate) const USE_SAME_SETTINGS: &str = "use the same settings on all of these machines";
pub(crate) const CONNECT_ETCD_PEERS: &str =
    "open port 2380 between all members, and check their peer certificates";
pub(crate) const SPREAD_MASTERS: &str = "spread the masters across three zones or racks";
pub(crate) const ADD_MASTERS: &str = "make the control plane redundant";
pub(crate) const START_STANDBYS: &str =
    "start and enable keepalived and the load balancer on every standby";
pub(crate) const INLINE_KEEPALIVED_SETTINGS: &str =
    "move the included settings into keepalived.conf";
pub(crate) const REMOVE_WEIGHT: &str =
    "remove `weight`, so that a failed check releases the virtual IP";
pub(crate) const ADD_TRACK_SCRIPT: &str =
    "add a `track_script` that fails when the service is down";
pub(crate) const RUN_THREE_ETCD_MEMBERS: &str = "run three etcd members";
pub(crate) const START_ETCD_MEMBERS: &str =
    "start the stopped members, or remove them with `etcdctl member remove`";
pub(crate) const MAINTAIN_ONE_AT_A_TIME: &str =
    "maintain these workers one at a time, like the masters";
pub(crate) const LIST_ETCD_MEMBERS: &str = "list all etcd members in `--etcd-servers`";
pub(crate) const ADVERTISE_OWN_ADDRESS: &str = "give each API server its own `--advertise-address`";
pub(crate) const USE_BALANCER: &str = "use the load balancer's address";
pub(crate) const RUN_TWO_BALANCERS: &str =
    "run two load balancers that share a virtual IP, and point clients at that IP";

/// `default` is the flag's usual value.
pub(crate) fn reset_timer(program: &str, flag: &str, default: &str) -> String {
    format!("run each {program} with `{flag}={default}`")
}

pub(crate) fn add_etcd_members(failures: usize) -> String {
    format!(
        "run {} etcd members to tolerate this many failures",
        2 * failures + 1
    )
}

/// Returns `None` if the grace period is short already.
pub(crate) fn shorten_grace_period(seconds: u64) -> Option<String> {
    (seconds > SHORT_GRACE_SECONDS).then(|| {
        format!(
            "run each controller manager with `--node-monitor-grace-period={SHORT_GRACE_SECONDS}s`"
        )
    })
}

pub(crate) fn add_servers(masters: &str) -> String {
    format!("add a `server` line for {masters}")
}

/// Returns the whole change that makes the load balancer check `/readyz`, in place of its `present`
/// check. A part of it would mark every API server as down.
pub(crate) fn check_readiness(
    program: &str,
    present: Option<impl Display>,
    port: impl Display,
    needs_certificate: bool,
) -> String {
    let request = "`option httpchk GET /readyz`";
    let backend = match present {
        _ if program == "nginx" => {
            format!("nginx has no active health checks, so use HAProxy with {request}")
        }
        Some(other) => format!("replace `{other}` with {request}"),
        None => format!("add {request} to the backend"),
    };
    let options = format!("check {TLS_CHECK} on-marked-down shutdown-sessions");
    if needs_certificate {
        format!(
            "{backend}, and add `{options} crt FILE` to each `server` line. FILE must hold a \
             client certificate and its key, because the API servers refuse anonymous requests"
        )
    } else {
        format!(
            "{backend}, and add `{options}` to each `server` line. First confirm that \
             `curl --insecure https://MASTER:{port}/readyz` prints `ok`"
        )
    }
}
