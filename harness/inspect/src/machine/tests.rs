//! Runs the scripts against a fake machine, and parses their output.

use std::process::Command;
use std::time::Duration;

use quorate_model::snapshot::{BootChangeKind, MachineSnapshot, ProgramFile};

use super::records::{Reading, errors};
use super::{BOOT_SCRIPT, CALLS_SCRIPT, LOGS_SCRIPT, PROGRAMS_SCRIPT, SETTINGS_SCRIPT};

/// Applies the shell commands in `change` to a healthy fake machine, then runs `scripts` on it.
fn output(change: &str, scripts: &[&str], args: &[&str]) -> Vec<String> {
    let root = tempfile::tempdir().unwrap();
    let machine = include_str!("tests/fake-machine.sh");
    let run_each = r#"for script in "$FIRST" "$SECOND" "$THIRD"; do (eval "$script"); done"#;
    let output = Command::new("bash")
        .args(["-c", &format!("{machine}\n{change}\n{run_each}"), "bash"])
        .args(args)
        .envs(["FIRST", "SECOND", "THIRD"].iter().zip(scripts))
        .env("FAKE_ROOT", root.path())
        .output()
        .unwrap();
    assert!(output.stderr.is_empty(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    Vec::from_iter(text.lines().map(|line| line.trim_end().to_owned()))
}

fn read(change: &str, scripts: &[&str]) -> Reading {
    let mut reading = Reading::default();
    reading.add(&output(change, scripts, &["/etc/kubernetes/manifests"]));
    reading
}

fn programs(change: &str) -> MachineSnapshot {
    read(change, &[PROGRAMS_SCRIPT]).machine
}

fn paths(files: &[ProgramFile]) -> Vec<&str> {
    let mut paths: Vec<_> = files.iter().map(|file| file.path.as_str()).collect();
    paths.sort_unstable();
    paths
}

#[test]
fn healthy_machine_reports_no_hazards_or_secrets() {
    let reading = read("", &[SETTINGS_SCRIPT, PROGRAMS_SCRIPT, BOOT_SCRIPT]);
    let machine = reading.machine;
    assert!(reading.unknown.is_empty());
    assert!(reading.flags["etcd"].contains_key("--initial-cluster-token"));
    assert_eq!(
        machine.files["/etc/haproxy/haproxy.cfg"],
        ["listen api", "server master1 192.0.2.10:6443 check"]
    );
    assert_eq!(machine.units["containerd"].at_boot, "indirect");
    assert!(!format!("{machine:?}").contains("hunter2"));
    let without_hazards = MachineSnapshot {
        files: machine.files.clone(),
        units: machine.units.clone(),
        routes: machine.routes.clone(),
        firewall: machine.firewall.clone(),
        etcd_members: machine.etcd_members.clone(),
        ..MachineSnapshot::default()
    };
    assert_eq!(machine, without_hazards);
}

#[test]
fn settings_script_reads_the_files_that_kubelet_uses() {
    let kubeadm = &read("", &[SETTINGS_SCRIPT]).flags["kubelet"];
    assert_eq!(kubeadm["--node-ip"], "192.0.2.10");
    assert_eq!(kubeadm["resolvConf"], "/etc/resolv.conf");

    let kubespray = &read("like_kubespray", &[SETTINGS_SCRIPT]).flags["kubelet"];
    assert_eq!(
        Vec::from_iter(kubespray.keys()),
        ["--config", "--kubeconfig", "--v", "maxPods"]
    );
}

#[test]
fn settings_script_reads_the_environment_of_an_etcd_unit() {
    let reading = read("like_kubespray", &[SETTINGS_SCRIPT]);
    assert_eq!(
        Vec::from_iter(reading.flags["etcd"].keys()),
        ["--election-timeout", "--initial-cluster-token"]
    );
    assert_eq!(
        reading.machine.files["etcd.service"],
        ["--election-timeout=5000"]
    );
    assert!(!format!("{:?}", reading.machine).contains("hunter2"));
}

#[test]
fn boot_script_reads_the_swap_setting_that_kubelet_uses() {
    for (file, changes) in [
        ("etc/kubernetes/kubelet-config.yaml", 0),
        ("var/lib/kubelet/config.yaml", 1),
    ] {
        let change =
            format!("like_kubespray; sed -i 's/^#//' etc/fstab; write {file} 'failSwapOn: false'");
        let machine = read(&change, &[BOOT_SCRIPT]).machine;
        assert_eq!(machine.boot_changes.len(), changes, "{file}");
    }
}

#[test]
fn programs_script_never_prints_private_keys() {
    assert!(
        !output("", &[PROGRAMS_SCRIPT], &[])
            .concat()
            .contains("hunter2")
    );
}

#[test]
fn scripts_report_missing_tools_as_unknown() {
    let change = "systemctl() { false; }; iptables-save() { false; }; curl() { false; }";
    assert_eq!(
        read(change, &[SETTINGS_SCRIPT, PROGRAMS_SCRIPT])
            .unknown
            .len(),
        3
    );
}

#[test]
fn programs_script_reads_etcd_members_and_connectivity() {
    let members = programs("").etcd_members;
    let states = members.iter().map(|member| {
        let address = member.address.as_str();
        (
            address,
            member.is_local,
            member.is_learner,
            member.is_connected,
        )
    });
    assert_eq!(
        Vec::from_iter(states),
        [
            ("192.0.2.10", true, false, None),
            ("192.0.2.20", false, false, Some(true)),
            ("192.0.2.30", false, true, Some(false)),
        ]
    );
}

#[test]
fn programs_script_reports_and_validates_edited_files() {
    let machine = programs("started_long_ago");
    assert_eq!(
        paths(&machine.edited),
        [
            "/etc/haproxy/haproxy.cfg",
            "/etc/kubernetes/kubelet.conf",
            "/pki/peer.pem",
            "/usr/sbin/haproxy",
            "/var/lib/kubelet/config.yaml",
        ]
    );
    assert!(machine.invalid.is_empty());
    let machine = programs("started_long_ago; echo bogus >> etc/haproxy/haproxy.cfg");
    assert_eq!(Vec::from_iter(machine.invalid.keys()), ["haproxy"]);
}

#[test]
fn programs_script_reports_missing_and_volatile_files() {
    let machine = programs("rm var/lib/kubelet/client.key");
    assert_eq!(paths(&machine.missing), ["/var/lib/kubelet/client.key"]);

    let in_memory = "write run/resolv.conf ''; write var/lib/kubelet/config.yaml 'resolvConf: /run/resolv.conf'";
    assert_eq!(paths(&programs(in_memory).volatile), ["/run/resolv.conf"]);
    let recreated = programs(&format!("{in_memory}; enable_unit systemd-resolved"));
    assert!(recreated.volatile.is_empty());
}

#[test]
fn programs_script_reports_expired_and_misnamed_certificates() {
    let machine = programs("date() { echo 2200-01-01T00:00:00+00:00; }");
    assert_eq!(paths(&machine.expired), ["/pki/peer.pem"]);
    let machine = programs("sed -i s/192.0.2.10/192.0.2.20/ proc/12/cmdline");
    assert_eq!(paths(&machine.misnamed), ["/pki/peer.pem"]);
}

#[test]
fn api_server_certificate_must_cover_the_cluster_endpoint() {
    for (address, is_valid) in [("192.0.2.10", true), ("192.0.2.200", false)] {
        let machine = programs(&format!(
            "write var/log/pods/kube-system_kube-apiserver-master1_1/0.log ''
             process 12 kube-apiserver --tls-cert-file=/pki/peer.pem
             write etc/kubernetes/admin.conf '    server: https://{address}:6443'"
        ));
        assert_eq!(machine.misnamed.is_empty(), is_valid, "{address}");
    }
}

#[test]
fn boot_script_reports_an_nftables_policy_that_is_not_loaded_yet() {
    for (running, changes) in [("policy accept", 1), ("policy drop", 0)] {
        let change = format!(
            "enable_unit nftables; write etc/nftables.conf 'policy drop;'; nft() {{ echo {running}; }}"
        );
        let machine = read(&change, &[BOOT_SCRIPT]).machine;
        assert_eq!(machine.boot_changes.len(), changes, "{running}");
    }
}

#[test]
fn scripts_report_differences_from_boot_configuration() {
    use BootChangeKind as Kind;

    let swap = "sed -i 's/^#//' etc/fstab";
    let bind = "echo '  bind 192.0.2.222:8404' >> etc/haproxy/haproxy.cfg";
    let tolerate_swap = format!("{swap}; echo 'failSwapOn: false' >> var/lib/kubelet/config.yaml");
    let bind_nonlocal = format!("{bind}; write etc/sysctl.d/lb.conf net.ipv4.ip_nonlocal_bind=1");
    for (change, expected) in [
        (swap, Some(Kind::Swap)),
        (tolerate_swap.as_str(), None),
        (bind, Some(Kind::LostAddress)),
        (bind_nonlocal.as_str(), None),
        ("rm dev/disk/by-uuid/12-ab", Some(Kind::MissingDevice)),
        ("rm etc/fstab", Some(Kind::LostMount)),
        ("rm etc/sysctl.d/*", Some(Kind::LostSysctl)),
        ("rm etc/modules-load.d/*", Some(Kind::LostModule)),
        ("rm etc/fstab etc/modules-load.d/*; touch .dockerenv", None),
        ("rm usr/local/bin/routes", Some(Kind::LostRoute)),
        (
            "write usr/local/bin/routes 'ip route replace 10.244.$i.0/24 via $peer'",
            None,
        ),
        (
            "write usr/local/bin/routes 'ip route add 10.9.0.0/24 via 192.0.2.9'",
            Some(Kind::LostRoute),
        ),
        ("rm usr/local/bin/routes; write proc/9/comm flanneld", None),
        (
            "rm usr/local/bin/routes; write proc/9/comm calico-node",
            None,
        ),
        ("write etc/hostname master9", Some(Kind::NewHostname)),
        (
            "sed -i 's/FORWARD ACCEPT/FORWARD DROP/' etc/iptables/rules.v4",
            Some(Kind::NewFirewallRule),
        ),
        (
            "sed -i /6443/d etc/iptables/rules.v4",
            Some(Kind::LostFirewallRule),
        ),
        (
            "unit site ActiveState=active UnitFileState=disabled",
            Some(Kind::LostUnit),
        ),
        (
            "unit site ActiveState=inactive UnitFileState=enabled WantedBy=multi-user.target",
            Some(Kind::NewUnit),
        ),
    ] {
        let changes = read(change, &[SETTINGS_SCRIPT, BOOT_SCRIPT])
            .machine
            .boot_changes;
        let kinds: Vec<_> = changes.iter().map(|change| change.kind).collect();
        assert_eq!(kinds, Vec::from_iter(expected), "{change}");
    }
}

#[test]
fn logs_script_reads_only_the_end_of_a_large_log() {
    let flood = r#"line="$(date +%FT%T%:z) stderr F E0101 00:00:00 1 a.go:1] cannot start $(printf %01000d 0)"
        mkdir -p var/log/pods/shop_web_1/web
        yes "$line" | head -n 5000 > var/log/pods/shop_web_1/web/0.log"#;
    let lines = output(flood, &[LOGS_SCRIPT], &["60", "shop"]);
    let found = errors(&lines, Duration::from_secs(60));
    assert_eq!(found.len(), 1);
    assert_eq!(found[0].program, "web");
    assert!((300..400).contains(&found[0].count), "{}", found[0].count);
}

#[test]
fn logs_script_names_the_changed_settings_without_their_contents() {
    let edits = "mkdir -p etc/haproxy etc/systemd/system srv
        echo 'stats auth admin:hunter2' | tee etc/haproxy/haproxy.cfg etc/systemd/system/quorate-undo.service srv/other > /dev/null";
    let lines = output(edits, &[LOGS_SCRIPT], &["60"]);
    let mut reading = Reading::default();
    reading.add(&lines);
    let changed = reading.machine.changed_files;
    assert!(changed["/etc/haproxy/haproxy.cfg"] < 60);
    let is_foreign = |path: &String| path.contains("quorate") || path.starts_with("/srv");
    assert!(!changed.keys().any(is_foreign), "{changed:?}");
    assert!(!lines.concat().contains("hunter2"));
}

#[test]
fn dead_targets_are_found_in_each_form_of_kube_proxys_rules() {
    let rules = r"
        iptables-save() { echo '-A KUBE-SEP-A -p tcp -j DNAT --to-destination 10.1.0.1:80'; }
        nft() {
            echo 'meta l4proto tcp dnat to 10.1.0.2:80'
            echo 'dnat ip to numgen random mod 3 map { 0 : 10.1.0.3 . 80, 1 : 10.1.0.9 . 80, 2 : 10.1.0.4 . 80 }'
            echo 'elements = { 10.1.0.5 . 10.1.0.5 . tcp . 80, 10.1.0.6 . tcp . 80 : goto service }'
        }";
    let function = CALLS_SCRIPT.split_once("\nbackends\n").unwrap().0;
    let script = format!("{function}\ndead_targets 10.1.0.{{1..6}}");
    let expected = [1, 2, 3, 4].map(|host| format!("dead-target\t10.1.0.{host}"));
    assert_eq!(output(rules, &[&script], &[]), expected);
}

/// AppArmor's profile for curl denies the files under /etc/kubernetes, but no pipe.
#[test]
fn curl_gets_etcds_key_through_a_pipe() {
    let start = PROGRAMS_SCRIPT.find("ask_etcd() {").unwrap();
    let function = PROGRAMS_SCRIPT[start..].split_inclusive("\n}\n").next();
    let confined = r#"
        echo CERT > "$FAKE_ROOT/cert"; echo KEY > "$FAKE_ROOT/key"
        declare -A flags=(["etcd --peer-cert-file"]=$FAKE_ROOT/cert ["etcd --peer-key-file"]=$FAKE_ROOT/key)
        curl() { for argument; do [ ! -p "$argument" ] || cat "$argument"; done; }"#;
    let script = format!("{}ask_etcd URL", function.unwrap());
    assert_eq!(output(confined, &[&script], &[]), ["CERT", "KEY"]);
}
