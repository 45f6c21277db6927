//! Tests for the rules that need ssh data. Each test modifies a healthy cluster and checks the
//! findings.

use quorate_model::snapshot::{
    BootChange, BootChangeKind, Difference, EtcdMember, MachineSnapshot, ProgramFile, Snapshot,
    UnitSnapshot,
};

use crate::predict::Severity::{Critical, Warning};
use crate::predict::{Forecast, Rule, Severity, Trigger};

const HAPROXY: &str = "/etc/haproxy/haproxy.cfg";
const READY_CHECK: &str = "option httpchk GET /readyz|default-server check check-ssl verify none";
const KEEPALIVED: &str = "/etc/keepalived/keepalived.conf";
const KUBELET: &str = "/etc/kubernetes/kubelet.conf";
const MASTERS: &str = "master1 master2 master3";

/// Three masters behind two load balancers with a virtual IP.
struct Cluster(Snapshot);

impl Cluster {
    fn healthy() -> Self {
        let mut cluster = Self(Snapshot::default());
        cluster.0.api = Some("https://192.0.2.200:6443".to_owned());
        for (number, name) in (1..).zip(["master1", "master2", "master3", "lb1", "lb2"]) {
            let address = format!("192.0.2.{number}");
            cluster.0.addresses.insert(name.into(), address);
        }
        for name in MASTERS.split(' ') {
            cluster.unit(name, "kubelet", "active", "enabled");
            cluster.file(name, KUBELET, "server: https://192.0.2.200:6443");
            cluster.file(name, "/etc/kubernetes/manifests/etcd.yaml", "kind: Pod");
            let api_server = "/etc/kubernetes/manifests/kube-apiserver.yaml";
            cluster.file(name, api_server, "--etcd-servers=https://127.0.0.1:2379");
        }
        for name in ["lb1", "lb2"] {
            cluster.unit(name, "haproxy", "active", "enabled");
            cluster.unit(name, "keepalived", "active", "enabled");
            cluster.file(name, KEEPALIVED, "priority 100|track_script {");
            cluster.haproxy(name, READY_CHECK, &[1, 2, 3]);
        }
        cluster
    }

    fn machine(&mut self, name: &str) -> &mut MachineSnapshot {
        self.0.machines.entry(name.into()).or_default()
    }

    /// Sets a file's contents. Lines in `text` are separated by `|`.
    fn file(&mut self, machine: &str, path: &str, text: &str) {
        let lines = text.split('|').map(str::to_owned).collect();
        self.machine(machine).files.insert(path.to_owned(), lines);
    }

    fn unit(&mut self, machine: &str, name: &str, state: &str, at_boot: &str) {
        let unit = UnitSnapshot {
            state: state.to_owned(),
            at_boot: at_boot.to_owned(),
        };
        self.machine(machine).units.insert(name.to_owned(), unit);
    }

    /// Writes an HAProxy configuration that also has an unrelated backend without health checks.
    fn haproxy(&mut self, machine: &str, settings: &str, masters: &[u8]) {
        let mut text = format!("backend web|server web 192.0.2.1:80|backend api|{settings}");
        for number in masters {
            text += &format!("|server m{number} 192.0.2.{number}:6443");
        }
        self.file(machine, HAPROXY, &text);
    }

    fn differ(&mut self, program: &str, flag: &str, groups: &[&str]) {
        let group = |names: &&str| -> Vec<_> { names.split(' ').map(Into::into).collect() };
        self.0.differences.push(Difference {
            program: program.to_owned(),
            flag: flag.to_owned(),
            with: groups.iter().map(group).collect(),
            without: Vec::new(),
        });
    }

    fn forecast(&self) -> Forecast {
        let mut forecast = Forecast::default();
        for rules in [
            super::clients::predict,
            super::balancer::predict,
            super::keepalived::predict,
            super::etcd_peers::predict,
            super::restart::predict,
            super::drift::predict,
        ] {
            rules(&self.0, &mut forecast);
        }
        forecast.findings = crate::predict::merge(forecast.findings);
        forecast
    }

    /// Asserts the findings. Each finding's machines are given as a space-separated list.
    #[track_caller]
    fn expect(&self, expected: &[(Severity, Rule, Trigger, &str)]) {
        let findings = self.forecast().findings;
        let machines: Vec<_> = findings
            .iter()
            .map(|found| found.machines.join(" "))
            .collect();
        let actual = findings.iter().zip(&machines).map(|(found, machines)| {
            let trigger = found.trigger.clone();
            (found.severity, found.rule, trigger, machines.as_str())
        });
        assert_eq!(Vec::from_iter(actual), expected, "{findings:#?}");
    }
}

fn stops(service: &str) -> Trigger {
    let service = service.to_owned();
    Trigger::ServiceStops { service }
}

fn file(program: &str, path: &str) -> ProgramFile {
    ProgramFile {
        program: program.to_owned(),
        path: path.to_owned(),
    }
}

#[test]
fn predict_reports_nothing_for_healthy_machines() {
    assert_eq!(Cluster::healthy().forecast(), Forecast::default());
}

#[test]
fn timers_reads_the_election_timeout_of_an_etcd_unit() {
    for (millis, rules) in [(5000, &[][..]), (20_000, &[Rule::SlowFailover])] {
        let mut cluster = Cluster::healthy();
        for name in MASTERS.split(' ') {
            cluster.unit(name, "etcd", "active", "enabled");
            let flag = format!("--election-timeout={millis}");
            cluster.file(name, "etcd.service", &flag);
        }
        let mut forecast = Forecast::default();
        super::timers::predict(&cluster.0, &mut forecast);
        let found = forecast.findings.iter().map(|finding| finding.rule);
        assert_eq!(Vec::from_iter(found), rules, "{millis}");
    }
}

#[test]
fn clients_reports_kubelet_pinned_to_another_master() {
    let mut cluster = Cluster::healthy();
    cluster.file("master1", KUBELET, "server: https://192.0.2.1:6443");
    cluster.expect(&[]);
    cluster.file("master2", KUBELET, "server: https://api:6443");
    cluster.file("master2", "/etc/hosts", "127.0.0.1 api");
    cluster.expect(&[]);
    cluster.file("master2", "/etc/hosts", "192.0.2.1 api");
    cluster.expect(&[(Critical, Rule::SingleServer, Trigger::Fails, "master1")]);
}

#[test]
fn clients_reports_single_load_balancer() {
    let mut cluster = Cluster::healthy();
    cluster.0.api = Some("https://192.0.2.4:6443".to_owned());
    cluster.expect(&[(Critical, Rule::SingleInstance, Trigger::Fails, "lb1")]);
}

#[test]
fn clients_treats_external_load_balancer_as_unknown() {
    let mut cluster = Cluster::healthy();
    let machines = &mut cluster.0.machines;
    machines.retain(|name, _| name.starts_with("master"));
    cluster.expect(&[]);
    assert_eq!(cluster.forecast().not_checked.len(), 1);
}

#[test]
fn haproxy_must_list_every_master() {
    let mut cluster = Cluster::healthy();
    cluster.haproxy("lb1", READY_CHECK, &[1]);
    cluster.expect(&[(Critical, Rule::SingleServer, Trigger::Fails, "master1")]);
    cluster.haproxy("lb1", READY_CHECK, &[1, 2]);
    cluster.expect(&[(Warning, Rule::SingleServer, Trigger::Now, "lb1")]);
}

#[test]
fn haproxy_needs_a_fast_http_health_check() {
    let mut cluster = Cluster::healthy();
    cluster.haproxy("lb1", "option httpchk", &[1, 2, 3]);
    cluster.expect(&[(Critical, Rule::NoFailover, Trigger::Fails, MASTERS)]);
    cluster.haproxy("lb1", "default-server check", &[1, 2, 3]);
    cluster.expect(&[(Warning, Rule::NoFailover, stops("etcd"), MASTERS)]);
    let slow = "option httpchk|default-server check check-ssl inter 20s";
    cluster.haproxy("lb1", slow, &[1, 2, 3]);
    cluster.expect(&[(Warning, Rule::SlowFailover, Trigger::Fails, MASTERS)]);
    assert_eq!(cluster.forecast().findings[0].downtime_seconds, Some(60));

    cluster.haproxy("lb1", "option httpchk", &[1, 2, 3]);
    let defaults = "defaults|default-server check check-ssl";
    cluster.file("lb1", "/etc/haproxy/main.cfg", defaults);
    cluster.expect(&[]);
}

#[test]
fn haproxy_must_check_the_api_servers_over_tls() {
    let mut cluster = Cluster::healthy();
    let plain = "option httpchk GET /readyz|default-server check";
    cluster.haproxy("lb1", plain, &[1, 2, 3]);
    cluster.expect(&[(Critical, Rule::HealthCheck, Trigger::Now, "lb1")]);
    // The form in kubeadm's guide, with and without the line that older snapshots lack.
    for connect in ["http-check connect ssl|", ""] {
        let settings = format!("option httpchk|{connect}default-server check verify none");
        cluster.haproxy("lb1", &settings, &[1, 2, 3]);
        cluster.expect(&[]);
    }
}

#[test]
fn haproxy_fixes_leave_no_finding_when_applied_as_printed() {
    for broken in [
        "default-server check",
        "option tcp-check|default-server check",
        "option httpchk GET /readyz",
        "option httpchk GET /readyz|default-server check",
    ] {
        let mut cluster = Cluster::healthy();
        cluster.haproxy("lb1", broken, &[1, 2, 3]);
        let mut settings = broken.to_owned();
        let fix = cluster.forecast().findings.remove(0).fix;
        for quoted in fix.split('`').skip(1).step_by(2) {
            if quoted.starts_with("option httpchk") {
                settings += &format!("|{quoted}");
            } else if quoted.starts_with("check") {
                settings += &format!("|default-server {quoted}");
            }
        }
        cluster.haproxy("lb1", &settings, &[1, 2, 3]);
        cluster.expect(&[]);
    }
}

#[test]
fn readiness_check_needs_a_certificate_without_anonymous_requests() {
    let mut cluster = Cluster::healthy();
    cluster.haproxy("lb1", "default-server check", &[1, 2, 3]);
    assert!(!cluster.forecast().findings[0].fix.contains(" crt "));
    let flags = "--etcd-servers=https://127.0.0.1:2379|--anonymous-auth=false";
    cluster.file(
        "master2",
        "/etc/kubernetes/manifests/kube-apiserver.yaml",
        flags,
    );
    assert!(cluster.forecast().findings[0].fix.contains(" crt "));
}

#[test]
fn nginx_needs_a_connect_timeout() {
    let mut cluster = Cluster::healthy();
    cluster.unit("worker", "nginx", "active", "enabled");
    let path = "/etc/nginx/nginx.conf";
    let upstream =
        "upstream api {|server 192.0.2.1:6443;|server master2:6443;|server 192.0.2.3:6443;";
    let no_http_check = (Warning, Rule::NoFailover, stops("etcd"), MASTERS);
    let slow = (Warning, Rule::SlowFailover, Trigger::Fails, MASTERS);
    cluster.file("worker", path, upstream);
    cluster.expect(&[no_http_check.clone(), slow]);
    let with_timeout = format!("{upstream}|proxy_connect_timeout 1s;");
    cluster.file("worker", path, &with_timeout);
    cluster.expect(&[no_http_check]);
}

#[test]
fn keepalived_must_release_the_virtual_ip_when_the_proxy_stops() {
    for (config, keeps_address) in [
        ("priority 100", true),
        ("weight -20|nopreempt|priority 100|track_script {", true),
        ("weight -2|priority 150|track_script {", true),
        ("weight -2|priority 101|track_script {", false),
        ("nopreempt|priority 150|track_script {", false),
        ("include checks.conf|priority 100", false),
    ] {
        let mut cluster = Cluster::healthy();
        cluster.file("lb1", KEEPALIVED, config);
        let finding = (Critical, Rule::NoFailover, stops("haproxy"), "lb1");
        cluster.expect(keeps_address.then_some(finding).as_slice());
    }
}

#[test]
fn keepalived_needs_a_working_standby() {
    for unit in ["haproxy", "keepalived"] {
        let mut cluster = Cluster::healthy();
        cluster.unit("lb2", unit, "inactive", "disabled");
        cluster.expect(&[(Critical, Rule::NoFailover, Trigger::Fails, "lb1")]);
    }
}

#[test]
fn etcd_peers_reports_dependence_on_a_single_member() {
    let with_links = |is_connected: fn(u8, u8) -> bool| {
        let mut cluster = Cluster::healthy();
        for own in 1..=3 {
            let members = (1..=3).map(|peer| EtcdMember {
                address: format!("192.0.2.{peer}"),
                is_local: peer == own,
                is_connected: (peer != own).then(|| is_connected(own, peer)),
                ..EtcdMember::default()
            });
            cluster.machine(&format!("master{own}")).etcd_members = members.collect();
        }
        cluster
    };
    with_links(|_, _| true).expect(&[]);
    with_links(|own, peer| own == 1 || peer == 1).expect(&[(
        Critical,
        Rule::Quorum,
        Trigger::Fails,
        "master1",
    )]);
}

#[test]
fn restart_reports_units_that_change_state_at_boot() {
    for (unit, state, at_boot, severity) in [
        ("kubelet", "active", "disabled", Some(Critical)),
        ("containerd", "active", "indirect", None),
        ("etcd", "inactive", "enabled", Some(Critical)),
        ("etcd", "inactive", "disabled", None),
        ("nginx", "inactive", "enabled", Some(Warning)),
    ] {
        let mut cluster = Cluster::healthy();
        cluster.unit("master2", unit, state, at_boot);
        let finding = severity.map(|level| (level, Rule::Restart, Trigger::Reboots, "master2"));
        cluster.expect(finding.as_slice());
    }
}

#[test]
fn unusable_files_are_critical() {
    let changes: [fn(&mut MachineSnapshot); 4] = [
        |machine| machine.missing.push(file("kubelet", "/etc/ca.crt")),
        |machine| machine.volatile.push(file("kubelet", "/run/a.pem")),
        |machine| machine.expired.push(file("etcd", "/etc/peer.crt")),
        |machine| machine.etcd_in_memory = Some("/var/lib/etcd".to_owned()),
    ];
    for change in changes {
        let mut cluster = Cluster::healthy();
        change(cluster.machine("master1"));
        cluster.expect(&[(Critical, Rule::Restart, Trigger::Reboots, "master1")]);
    }
    let mut cluster = Cluster::healthy();
    cluster.machine("master2").misnamed = vec![file("etcd", "/etc/peer.crt")];
    cluster.expect(&[(Critical, Rule::Restart, Trigger::Now, "master2")]);
}

#[test]
fn edited_file_is_critical_if_invalid_or_different_from_peers() {
    let edited = |severity: Severity| (severity, Rule::Restart, Trigger::Reboots, "master1");
    let mut cluster = Cluster::healthy();
    cluster.machine("master1").edited = vec![file("kube-apiserver", "/etc/keys.yaml")];
    cluster.expect(&[edited(Warning)]);
    let groups = ["master1", "master2 master3"];
    cluster.differ("kube-apiserver", "/etc/keys.yaml", &groups);
    let drift = (Warning, Rule::Drift, Trigger::Now, MASTERS);
    cluster.expect(&[edited(Critical), drift]);

    let mut cluster = Cluster::healthy();
    let invalid = &mut cluster.machine("master1").invalid;
    invalid.insert("kubelet".to_owned(), "unknown flag: --old".to_owned());
    cluster.expect(&[edited(Critical)]);
}

#[test]
fn boot_changes_of_one_kind_form_one_finding() {
    for (kind, severity) in [
        (BootChangeKind::Swap, Critical),
        (BootChangeKind::LostRoute, Warning),
    ] {
        let mut cluster = Cluster::healthy();
        let changes = ["a", "b"].map(|item| BootChange {
            kind,
            item: item.to_owned(),
            file: None,
        });
        cluster.machine("master3").boot_changes = changes.to_vec();
        cluster.expect(&[(severity, Rule::Restart, Trigger::Reboots, "master3")]);
    }
}

#[test]
fn drift_ignores_per_machine_settings() {
    let one_differs = ["master1", "master2 master3"].as_slice();
    let all_differ = ["master1", "master2", "master3"].as_slice();
    for (flag, groups, severity) in [
        ("--cluster-cidr", one_differs, Some(Critical)),
        ("--profiling", one_differs, Some(Warning)),
        ("--node-labels", one_differs, None),
        ("--bind-address", all_differ, None),
        ("/etc/keys.yaml", all_differ, Some(Warning)),
    ] {
        let mut cluster = Cluster::healthy();
        cluster.differ("kube-controller-manager", flag, groups);
        let finding = severity.map(|level| (level, Rule::Drift, Trigger::Now, MASTERS));
        cluster.expect(finding.as_slice());
    }
}

#[test]
fn certificate_need_not_cover_another_master() {
    for (server, is_reported) in [("192.0.2.200", true), ("192.0.2.1", false)] {
        let mut cluster = Cluster::healthy();
        let line = format!("server: https://{server}:6443");
        cluster.file("master2", "/etc/kubernetes/admin.conf", &line);
        cluster.machine("master2").misnamed.push(ProgramFile {
            program: "kube-apiserver".to_owned(),
            path: "/etc/kubernetes/pki/apiserver.crt".to_owned(),
        });
        let findings = crate::predict::predict(&cluster.0).findings;
        assert_eq!(findings.len(), usize::from(is_reported), "{server}");
    }
}

#[test]
fn password_in_the_url_of_an_unknown_server_is_not_quoted() {
    let mut cluster = Cluster::healthy();
    let machines = &mut cluster.0.machines;
    machines.retain(|name, _| name.starts_with("master"));
    cluster
        .0
        .addresses
        .retain(|name, _| name.starts_with("master"));
    cluster.0.kube_proxy_server = Some("https://admin:planted@api.example.com".to_owned());
    let flag = "--etcd-servers=https://root:planted@etcd.example.com:2379";
    cluster.file(
        "master1",
        "/etc/kubernetes/manifests/kube-apiserver.yaml",
        flag,
    );
    let unknown = format!("{:?}", cluster.forecast().not_checked);
    assert!(unknown.contains("at api.example.com") && unknown.contains("at etcd.example.com"));
    assert!(!unknown.contains("planted"), "{unknown}");
}
