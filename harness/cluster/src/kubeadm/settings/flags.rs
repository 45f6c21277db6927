//! What happens to each flag in `extraArgs` and `kubeletExtraArgs`. Flags that are not listed are
//! taken, and their programs check them. etcd may only exist on the machines, so its flags are all
//! listed.

use quorate_model::Program;
use quorate_syntax::duration::parse_duration;

use super::rule::{
    DEFAULT, HARDWARE, NO_APPROVER, NO_CLOUD, OUTSIDE, OWN_ADDRESS, OWN_CERTIFICATES, OWN_CGROUPS,
    OWN_DNS, OWN_ETCD, OWN_IMAGES, OWN_NAME, OWN_RESOLVER, OWN_RUNTIME, Rule, RuleContext,
    SHARED_DISK, TAINTS, listening,
};

/// The flags that tune etcd, and that all of its supported releases know.
pub(super) const ETCD_TUNING: [&str; 27] = [
    "auto-compaction-mode",
    "auto-compaction-retention",
    "backend-batch-interval",
    "backend-batch-limit",
    "cipher-suites",
    "election-timeout",
    "enable-pprof",
    "grpc-keepalive-interval",
    "grpc-keepalive-min-time",
    "grpc-keepalive-timeout",
    "heartbeat-interval",
    "initial-election-tick-advance",
    "log-level",
    "logger",
    "max-concurrent-streams",
    "max-request-bytes",
    "max-snapshots",
    "max-txn-ops",
    "max-wals",
    "metrics",
    "pre-vote",
    "quota-backend-bytes",
    "snapshot-count",
    "strict-reconfig-check",
    "tls-max-version",
    "tls-min-version",
    "unsafe-no-fsync",
];

/// The rule for a flag, unless Quorate brings the file that it names.
pub(super) fn rule(program: Program, name: &str, value: &str, surroundings: &RuleContext) -> Rule {
    let own = match program {
        Program::Etcd => return etcd(name, value),
        Program::ApiServer => api_server(name, value),
        Program::Kubelet => kubelet(name, value, surroundings),
        _ => controllers(name, value),
    };
    own.unwrap_or_else(|| common(name, value))
}

fn common(name: &str, value: &str) -> Rule {
    let ends_with = |ends: &[&str]| ends.iter().any(|end| name.ends_with(end));
    match name {
        "bind-address" => listening(value),
        "secure-port" | "cert-dir" => DEFAULT,
        "service-cluster-ip-range" | "cluster-cidr" => OWN_DNS,
        "master" => Rule::Replace("the API server of the new cluster"),
        "help" | "version" | "write-config-to" => Rule::LeaveOut("the program would end at once"),
        "tls-sni-cert-key" => OWN_CERTIFICATES,
        _ if name.contains("cloud") => NO_CLOUD,
        _ if name.starts_with("requestheader-") => DEFAULT,
        _ if ends_with(&["kubeconfig", "ca-file", "cert-file", "key-file"]) => OWN_CERTIFICATES,
        _ if ends_with(&["-file", "config", "config-dir", "-manifest"]) => {
            Rule::LeaveOut("Quorate does not bring this kind of file")
        }
        _ => Rule::Take,
    }
}

fn api_server(name: &str, value: &str) -> Option<Rule> {
    Some(match name {
        "bind-address" => OWN_ADDRESS.unless(matches!(value, "0.0.0.0" | "::")),
        "advertise-address" | "external-hostname" | "peer-advertise-ip" => OWN_ADDRESS,
        "etcd-servers"
        | "etcd-servers-overrides"
        | "etcd-cafile"
        | "etcd-certfile"
        | "etcd-keyfile" => OWN_ETCD,
        "kubelet-certificate-authority"
        | "kubelet-client-certificate"
        | "kubelet-client-key"
        | "service-account-signing-endpoint" => OWN_CERTIFICATES,
        "service-account-issuer"
        | "service-account-jwks-uri"
        | "api-audiences"
        | "cors-allowed-origins" => Rule::TakeName,
        "anonymous-auth" => Rule::LeaveOut("kubeadm's probes and joins need anonymous requests")
            .unless(value == "true"),
        "enable-bootstrap-token-auth" | "allow-privileged" => DEFAULT.unless(value == "true"),
        "authorization-mode" => {
            Rule::Replace("Node,RBAC").unless(matches!(value, "Node,RBAC" | "RBAC,Node"))
        }
        "kubelet-preferred-address-types" => DEFAULT.unless(value.starts_with("InternalIP")),
        "enable-admission-plugins" => admission_plugins(value),
        "authentication-config" | "authorization-config" => {
            Rule::LeaveOut("it may name servers outside the cluster")
        }
        "tracing-config-file" | "egress-selector-config-file" => OUTSIDE,
        _ if name.starts_with("oidc-") || name.contains("webhook") => OUTSIDE,
        _ => return None,
    })
}

/// One plugin asks a server, and the other would pull images that only exist on the machines.
fn admission_plugins(value: &str) -> Rule {
    let plugins = value.split(',');
    let usable =
        plugins.filter(|it| !matches!(it.trim(), "ImagePolicyWebhook" | "AlwaysPullImages"));
    match usable.collect::<Vec<_>>().join(",") {
        usable if usable.is_empty() => DEFAULT,
        usable if usable == value => Rule::Take,
        usable => Rule::Change(usable),
    }
}

/// The rule for a flag of the controller manager or the scheduler.
fn controllers(name: &str, value: &str) -> Option<Rule> {
    Some(match name {
        "leader-elect" | "allocate-node-cidrs" => DEFAULT.unless(value == "true"),
        "leader-elect-resource-name" | "leader-elect-resource-namespace" => DEFAULT,
        "node-cidr-mask-size" => Rule::Replace("24").unless(value == "24"),
        "node-cidr-mask-size-ipv4" | "node-cidr-mask-size-ipv6" => {
            Rule::Replace("a /24 of IPv4 for each node")
        }
        // Without this controller, no machine can join.
        "controllers" if !value.split(',').any(|it| it.starts_with("bootstrap")) => {
            Rule::Change(format!("bootstrapsigner,{value}"))
        }
        _ => return None,
    })
}

fn kubelet(name: &str, value: &str, surroundings: &RuleContext) -> Option<Rule> {
    Some(match name {
        "node-ip" | "address" => OWN_ADDRESS,
        "hostname-override" => OWN_NAME,
        "container-runtime"
        | "container-runtime-endpoint"
        | "image-service-endpoint"
        | "network-plugin"
        | "cni-bin-dir"
        | "cni-conf-dir" => OWN_RUNTIME,
        "pod-infra-container-image" => OWN_IMAGES,
        "cluster-dns" | "cluster-domain" | "pod-cidr" => OWN_DNS,
        "resolv-conf" => OWN_RESOLVER,
        "provider-id" => NO_CLOUD,
        "register-with-taints" => TAINTS,
        "rotate-server-certificates" => NO_APPROVER.unless(value == "false"),
        "manifest-url" | "manifest-url-header" => OUTSIDE,
        "root-dir" | "port" | "healthz-port" | "pod-manifest-path" | "register-node"
        | "lock-file" | "enable-server" => DEFAULT,
        "healthz-bind-address" => listening(value),
        "fail-swap-on" => HARDWARE.unless(value == "false"),
        "protect-kernel-defaults" | "reserved-cpus" | "reserved-memory" => HARDWARE,
        "image-gc-high-threshold" | "image-gc-low-threshold" => SHARED_DISK,
        "kube-reserved" | "system-reserved" | "eviction-hard" | "eviction-soft" => {
            let parts = value
                .split(',')
                .filter_map(|part| part.split_once(['=', '<']));
            let mut rules =
                parts.map(|(what, amount)| surroundings.reservation(what.trim(), amount));
            rules.find(|rule| *rule != Rule::Take)?
        }
        "enforce-node-allocatable" => OWN_CGROUPS,
        _ if name.contains("cgroup") => OWN_CGROUPS,
        _ if name.contains("-manager-policy") => HARDWARE,
        _ if name.starts_with("image-credential-provider-") => OUTSIDE,
        _ => return None,
    })
}

fn etcd(name: &str, value: &str) -> Rule {
    match name {
        _ if ETCD_TUNING.contains(&name) => Rule::Take,
        "listen-metrics-urls" if value == "http://0.0.0.0:2381" => Rule::Take,
        "listen-metrics-urls" => DEFAULT,
        "name" => OWN_NAME,
        "data-dir" | "wal-dir" | "log-outputs" | "enable-grpc-gateway" => DEFAULT,
        "force-new-cluster" => OWN_ETCD,
        _ if name.ends_with("-urls") => OWN_ADDRESS,
        _ if name.starts_with("initial-cluster") || name.starts_with("discovery") => OWN_ETCD,
        _ if name.contains("tracing") => OUTSIDE,
        _ if name.ends_with("-file") || name.contains("cert-") || name.ends_with("auto-tls") => {
            OWN_CERTIFICATES
        }
        "feature-gates"
        | "enable-v2"
        | "watch-progress-notify-interval"
        | "corrupt-check-time"
        | "compaction-batch-limit"
        | "snapshot-catchup-entries"
        | "warning-apply-duration"
        | "socket-reuse-address"
        | "socket-reuse-port"
        | "log-format" => SOME_RELEASES,
        _ if name.starts_with("experimental-") => SOME_RELEASES,
        _ => Rule::Unknown,
    }
}

/// What etcd takes for a flag, if it would not start with this value.
pub(super) fn expected_by_etcd(name: &str, value: &str) -> Option<&'static str> {
    let is_number = value.parse::<u64>().is_ok();
    let is_duration = parse_duration(value).is_ok() || matches!(value, "0" | "0s");
    let is_among = |words: &str| words.split(", ").any(|word| word == value);
    let (is_valid, expected) = match name {
        "backend-batch-limit" | "quota-backend-bytes" | "snapshot-count" => {
            (is_number, "a whole number")
        }
        _ if name.starts_with("max-") => (is_number, "a whole number"),
        "auto-compaction-retention" => (
            is_number
                || is_duration
                || value
                    .strip_suffix('h')
                    .is_some_and(|it| it.parse::<u64>().is_ok()),
            "a whole number, or a duration such as 30m",
        ),
        _ if name == "backend-batch-interval" || name.starts_with("grpc-keepalive-") => {
            (is_duration, "a duration such as 30s")
        }
        _ => {
            let words = match name {
                "auto-compaction-mode" => "periodic, revision",
                "log-level" => "debug, info, warn, error, panic, fatal",
                "metrics" => "basic, extensive",
                _ => return None,
            };
            (is_among(words), words)
        }
    };
    (!is_valid).then_some(expected)
}

const SOME_RELEASES: Rule = Rule::LeaveOut("only some releases of etcd know it");
