//! Tests for the rules that need only API data. Each test changes one thing in a healthy cluster
//! and expects exactly the findings for that change.

use quorate_model::snapshot::{
    Dependency, EtcdMember, Evidence, Instance, LeaseSnapshot, MachineSnapshot, NodeSnapshot,
    PodSnapshot, ServiceSnapshot,
};

use super::inventory::{API_SERVER, CONTROLLER_MANAGER, ETCD, SCHEDULER};
use super::*;

const MASTERS: [&str; 3] = ["master1", "master2", "master3"];
const LOAD_BALANCER: &str = "https://192.0.2.100:6443";
pub(super) const WEB: &str = "deployment/shop/web";

/// Returns three masters and two workers, with DNS on both workers. master1 is the leader.
pub(super) fn healthy() -> Snapshot {
    let names = MASTERS.into_iter().chain(["worker1", "worker2"]);
    let nodes = names
        .zip(1..)
        .map(|(name, number): (&str, u8)| NodeSnapshot {
            name: name.into(),
            addresses: vec![format!("192.0.2.{number}")],
            roles: Vec::new(),
            ready: true,
            version: "v1.34.3".to_owned(),
            ..NodeSnapshot::default()
        });
    let instances = [ETCD, API_SERVER, CONTROLLER_MANAGER, SCHEDULER].map(|program| {
        MASTERS.map(|machine| Instance {
            program: program.to_owned(),
            machine: machine.into(),
            ready: true,
            flags: BTreeMap::new(),
        })
    });
    let lease = LeaseSnapshot {
        holder: "master1".into(),
        seconds: 15,
    };
    let mut snapshot = Snapshot {
        api: Some(LOAD_BALANCER.to_owned()),
        kube_proxy_server: Some(LOAD_BALANCER.to_owned()),
        nodes: nodes.collect(),
        control_plane: instances.concat(),
        leases: BTreeMap::from([(CONTROLLER_MANAGER.to_owned(), lease)]),
        services: vec![ServiceSnapshot {
            name: "default/kubernetes".into(),
            endpoints: Vec::from_iter((1..=3).map(|number| format!("192.0.2.{number}"))),
            ..ServiceSnapshot::default()
        }],
        ..Snapshot::default()
    };
    set_flag(
        &mut snapshot,
        API_SERVER,
        "--etcd-servers",
        "https://127.0.0.1:2379",
    );
    for node in ["worker1", "worker2"] {
        let dns = pod(
            "deployment/kube-system/coredns",
            "kube-system/kube-dns",
            node,
        );
        snapshot.pods.push(dns);
    }
    snapshot
}

pub(super) fn pod(owner: &str, service: &str, node: &str) -> PodSnapshot {
    PodSnapshot {
        name: format!("{owner}@{node}").into(),
        owner: Some(owner.into()),
        node: Some(node.into()),
        ready: true,
        toleration_seconds: Some(300),
        services: vec![service.into()],
        ..PodSnapshot::default()
    }
}

/// Returns a healthy cluster with a Deployment that has one pod on each given node, and a caller.
pub(super) fn with_web(nodes: &[&str]) -> Snapshot {
    let mut snapshot = healthy();
    let pods = nodes.iter().map(|node| pod(WEB, "shop/web", node));
    snapshot.pods.extend(pods);
    snapshot.dependencies.push(Dependency {
        workload: "deployment/shop/client".into(),
        service: "shop/web".into(),
        evidence: Evidence::Arguments,
    });
    snapshot
}

pub(super) fn web(snapshot: &mut Snapshot) -> &mut PodSnapshot {
    snapshot.pods.last_mut().unwrap()
}

fn set_flag(snapshot: &mut Snapshot, program: &str, flag: &str, value: &str) {
    for instance in &mut snapshot.control_plane {
        if instance.program == program {
            instance.flags.insert(flag.to_owned(), value.to_owned());
        }
    }
}

/// Summarizes each finding as its severity, rule, component, trigger, machines and downtime.
fn findings(snapshot: &Snapshot) -> Vec<String> {
    let each = predict(snapshot).findings.into_iter().map(|finding| {
        let Prediction {
            severity,
            rule,
            trigger,
            ..
        } = &finding;
        let mut words = vec![format!("{severity:?} {rule:?}")];
        words.extend(
            finding
                .subject
                .component()
                .map(|component| format!("{component:?}")),
        );
        words.push(format!("{trigger:?}"));
        words.extend(finding.machines.iter().map(ToString::to_string));
        words.extend(finding.downtime_seconds.map(|seconds| seconds.to_string()));
        words.join(" ")
    });
    each.collect()
}

#[track_caller]
pub(super) fn assert_findings(snapshot: &Snapshot, expected: &[&str]) {
    assert_eq!(findings(snapshot), expected);
}

#[test]
fn predict_finds_nothing_in_a_healthy_cluster() {
    assert_findings(&healthy(), &[]);
    assert_findings(&with_web(&["worker1", "worker2"]), &[]);
}

#[test]
fn predict_reports_missing_data_as_unknown() {
    let failed_list = Unchecked::new("pods", "forbidden");
    let forecast = predict(&Snapshot {
        unknown: vec![failed_list.clone(), failed_list.clone()],
        ..Snapshot::default()
    });
    assert!(forecast.findings.is_empty());
    assert_eq!(forecast.not_checked[0], failed_list);
    assert_ne!(forecast.not_checked[1], failed_list);
}

#[test]
fn predict_checks_workloads_on_managed_control_plane() {
    let mut snapshot = with_web(&["worker1"]);
    let known = predict(&snapshot).not_checked.len();
    snapshot.control_plane.clear();
    assert_findings(&snapshot, &["Warning SingleInstance Fails worker1 355"]);
    assert!(predict(&snapshot).not_checked.len() > known);
}

#[test]
fn quorum_counts_members_that_are_not_ready() {
    let mut snapshot = healthy();
    snapshot.control_plane[2].ready = false;
    assert_findings(&snapshot, &["Critical Quorum Etcd Fails master1 master2"]);
    snapshot.control_plane[1].ready = false;
    assert_findings(&snapshot, &["Critical Quorum Etcd Now"]);
}

#[test]
fn quorum_counts_voting_members_that_never_started() {
    for (is_learner, expected) in [
        (
            false,
            &["Critical Quorum Etcd Fails master1 master2 master3"][..],
        ),
        (true, &[][..]),
    ] {
        let mut etcd_members = Vec::from(MASTERS.map(|name| EtcdMember {
            name: Some(name.to_owned()),
            is_connected: Some(true),
            ..EtcdMember::default()
        }));
        etcd_members.push(EtcdMember {
            is_learner,
            ..EtcdMember::default()
        });
        let machine = MachineSnapshot {
            etcd_members,
            ..MachineSnapshot::default()
        };
        let mut snapshot = healthy();
        snapshot.machines.insert("master1".into(), machine);
        let mut found = findings(&snapshot);
        found.retain(|finding| finding.contains("Quorum"));
        assert_eq!(found, expected);
    }
}

#[test]
fn quorum_uses_node_roles_without_static_pods() {
    let mut snapshot = healthy();
    snapshot.control_plane.clear();
    for node in &mut snapshot.nodes[..3] {
        node.roles = vec!["control-plane".to_owned(), "etcd".to_owned()];
    }
    assert_findings(&snapshot, &[]);
    snapshot.nodes[2].roles.pop();
    assert_findings(&snapshot, &["Critical Quorum Etcd Fails master1 master2"]);
}

#[test]
fn quorum_counts_members_outside_pods() {
    let mut snapshot = healthy();
    snapshot.control_plane.retain(|it| it.program != ETCD);
    let urls = ["1", "2", "4"].map(|host| format!("https://192.0.2.{host}:2379"));
    set_flag(&mut snapshot, API_SERVER, "--etcd-servers", &urls.join(","));
    assert_findings(&snapshot, &["Note Quorum Etcd Now"]);
    set_flag(
        &mut snapshot,
        API_SERVER,
        "--etcd-servers",
        &urls[..2].join(","),
    );
    assert_findings(&snapshot, &["Critical Quorum Etcd Fails master1 master2"]);
}

#[test]
fn single_instance_component_is_critical_and_blocks_replacement() {
    let mut snapshot = with_web(&["master2"]);
    snapshot
        .control_plane
        .retain(|instance| instance.program != SCHEDULER || instance.machine == "master2");
    assert_findings(
        &snapshot,
        &[
            "Critical SingleInstance Scheduler Fails master2",
            "Warning NotReplaced Fails master2",
        ],
    );
}

#[test]
fn clients_of_one_master_are_reported() {
    let master2 = "https://192.0.2.2:6443";
    let mut snapshot = healthy();
    snapshot.kube_proxy_server = Some(master2.to_owned());
    snapshot.api = Some("https://master3.example.com:6443".to_owned());
    snapshot.services[0].endpoints.truncate(1);
    assert_findings(
        &snapshot,
        &[
            "Critical SingleServer ApiServer Fails master1",
            "Critical SingleServer KubeProxy Fails master2",
            "Warning SingleServer LoadBalancer Fails master3",
        ],
    );
}

#[test]
fn flags_are_reported_only_with_harmful_values() {
    let all = "master1 master2 master3";
    for (program, flag, harmless, harmful, expected) in [
        (
            API_SERVER,
            "--etcd-servers",
            "https://192.0.2.1:2379,https://192.0.2.2:2379",
            "https://192.0.2.1:2379",
            "Critical SingleServer ApiServer Fails master1".to_owned(),
        ),
        (
            API_SERVER,
            "--endpoint-reconciler-type",
            "lease",
            "master-count",
            format!("Critical NoFailover ApiServer Fails {all}"),
        ),
        (
            ETCD,
            "--force-new-cluster",
            "false",
            "",
            format!("Critical Restart Etcd Reboots {all}"),
        ),
        (
            ETCD,
            "--election-timeout",
            "5000",
            "30000",
            format!("Warning SlowFailover Etcd Fails {all} 30"),
        ),
        (
            CONTROLLER_MANAGER,
            "--controllers",
            "*,-node-ipam-controller",
            "*,-nodelifecycle",
            format!("Critical NoFailover ControllerManager Fails {all}"),
        ),
        (
            CONTROLLER_MANAGER,
            "--node-monitor-grace-period",
            "40s",
            "5m0s",
            format!("Warning SlowFailover ControllerManager Fails {all} worker1 worker2 300"),
        ),
        (
            SCHEDULER,
            "--leader-elect-lease-duration",
            "15s",
            "300s",
            format!("Warning SlowFailover Scheduler Fails {all} 300"),
        ),
    ] {
        let mut snapshot = healthy();
        set_flag(&mut snapshot, program, flag, harmless);
        assert_findings(&snapshot, &[]);
        set_flag(&mut snapshot, program, flag, harmful);
        assert_findings(&snapshot, &[&expected]);
    }
}

#[test]
fn downtime_follows_configured_timers() {
    let mut snapshot = with_web(&["worker1"]);
    assert_findings(&snapshot, &["Warning SingleInstance Fails worker1 355"]);
    web(&mut snapshot).toleration_seconds = Some(15);
    assert_findings(&snapshot, &["Warning SingleInstance Fails worker1 70"]);
    for node in &mut snapshot.nodes {
        node.version = "v1.31.0+k3s1".to_owned();
    }
    assert_findings(&snapshot, &["Warning SingleInstance Fails worker1 60"]);
    set_flag(
        &mut snapshot,
        CONTROLLER_MANAGER,
        "--node-monitor-grace-period",
        "20s",
    );
    assert_findings(&snapshot, &["Warning SingleInstance Fails worker1 40"]);
}

/// The ranges cover all power cuts in `tests/misconfigured/evidence`, which ran with the default
/// timers: the first for a node that leads the controller managers, and the second for any other.
#[test]
fn time_until_not_ready_is_within_a_quarter_of_recorded_runs() {
    let snapshot = healthy();
    for (node, measured) in [("master1", [66, 73]), ("master2", [41, 52])] {
        let takeover = timers::takeover_seconds(&snapshot, &node.into()).unwrap_or_default();
        let predicted = takeover + timers::grace_seconds(&snapshot);
        for seconds in measured {
            assert!(
                4 * predicted.abs_diff(seconds) <= seconds,
                "{node}: {predicted} s"
            );
        }
    }
}

#[test]
fn publish_not_ready_service_is_reported_unless_headless() {
    let mut snapshot = with_web(&["worker1", "worker2"]);
    snapshot.services.push(ServiceSnapshot {
        name: "shop/web".into(),
        publishes_not_ready: true,
        ..ServiceSnapshot::default()
    });
    assert_findings(&snapshot, &[]);
    snapshot.services[1].address = Some("10.96.0.7".to_owned());
    assert_findings(&snapshot, &["Warning NoFailover Fails worker1 worker2"]);
}

#[test]
fn single_node_cluster_gets_one_finding_for_all_workloads() {
    let mut snapshot = with_web(&["worker1"]);
    snapshot.control_plane.clear();
    snapshot.nodes.retain(|node| node.name == "worker1");
    snapshot.pods.retain(|pod| pod.is_on(&"worker1".into()));
    assert_findings(
        &snapshot,
        &["Critical SingleInstance Machine Fails worker1"],
    );
}

#[test]
fn abbreviated_counts_the_rest_of_a_long_list() {
    assert_eq!(abbreviated(&["a", "b"]), "a and b");
    assert_eq!(abbreviated(&["a"; 200]), "a, a, a, a and 196 more");
}
