//! Each test adds one kind of workload to a healthy cluster with the workers worker1 and worker2.

use quorate_model::snapshot::{
    Budget, NodeConstraint, PodObstacle, PodSnapshot, Rescheduling, Resources, ServicePort,
    ServiceSnapshot, Sign, Snapshot, Volume, ZONE_LABEL,
};
use quorate_model::{EntryKind, EntryPoint, Route, Scheme};

use crate::predict::Impairment::{self, Degraded, Down, Failover};
use crate::predict::tests::{WEB, assert_findings, healthy, pod, web, with_web};
use crate::predict::{ImpactTarget, Severity, lost_data, predict};

const PROXY: &str = "deployment/edge/proxy";
pub(super) const WORKERS: [&str; 2] = ["worker1", "worker2"];

pub(super) fn service(name: &str, address: &str) -> ServiceSnapshot {
    ServiceSnapshot {
        name: name.into(),
        address: (!address.is_empty()).then(|| address.to_owned()),
        ports: vec![ServicePort {
            name: None,
            is_database: false,
            is_mysql: false,
            readiness_path: None,
            port: 80,
            node_port: Some(30080),
            scheme: Scheme::Http,
        }],
        ..ServiceSnapshot::default()
    }
}

/// Returns a cluster in which an Ingress leads through `proxies` to `backends`.
pub(super) fn with_site(proxies: &[&str], backends: &[&str]) -> Snapshot {
    let mut snapshot = with_web(backends);
    let pods = proxies.iter().map(|node| pod(PROXY, "edge/proxy", node));
    snapshot.pods.extend(pods);
    snapshot.services.push(ServiceSnapshot {
        external_addresses: vec!["192.0.2.240".to_owned()],
        ..service("edge/proxy", "10.96.0.2")
    });
    snapshot.routes.push(Route {
        entry: EntryPoint::new(EntryKind::Ingress, "shop/web"),
        addresses: vec!["192.0.2.240".to_owned()],
        scheme: Scheme::Http,
        port: None,
        host: Some("shop.example.com".to_owned()),
        path: "/".to_owned(),
        backends: vec!["shop/web".into()],
        weights: Vec::new(),
        rule: Default::default(),
    });
    snapshot
}

/// Returns the effect, percentage and duration for the site if `node` fails.
pub(super) fn site_impact(
    snapshot: &Snapshot,
    node: &str,
) -> Option<(Impairment, u8, Option<u64>)> {
    let mut failures = predict(snapshot).failures.into_iter();
    let impacts = failures.find(|it| it.domain.name == node).unwrap().impacts;
    let site = (impacts.iter()).find(|it| matches!(it.target, ImpactTarget::Site { .. }))?;
    Some((site.effect, site.failing_percent, site.seconds))
}

/// Lets the pods of `WEB` run only on `nodes`.
fn restrict(snapshot: &mut Snapshot, nodes: &[&str]) {
    let names = nodes.iter().map(|&node| node.into()).collect();
    snapshot.node_sets.insert("set".to_owned(), names);
    for pod in &mut snapshot.pods[2..] {
        pod.eligible_nodes = Some("set".to_owned());
    }
}

fn add_budget(snapshot: &mut Snapshot, name: &str, required: usize) {
    let budget = Budget {
        expected: snapshot.pods.len() - 2,
        required,
        is_managed: false,
    };
    snapshot.budgets.insert(name.to_owned(), budget);
    for pod in &mut snapshot.pods[2..] {
        pod.budgets.push(name.to_owned());
    }
}

/// Assigns zones to master1, master2, master3, worker1 and worker2.
fn set_zones(snapshot: &mut Snapshot, zones: [&str; 5]) {
    for (node, zone) in snapshot.nodes.iter_mut().zip(zones) {
        node.topology.insert(ZONE_LABEL.to_owned(), zone.to_owned());
    }
}

pub(super) fn volume(zone: Option<&str>) -> Option<Volume> {
    Some(Volume {
        claim: "data".to_owned(),
        zone: zone.map(str::to_owned),
    })
}

#[test]
fn only_ingress_pod_takes_the_site_down() {
    let snapshot = with_site(&["worker1"], &WORKERS);
    assert_eq!(
        site_impact(&snapshot, "worker1"),
        Some((Down, 100, Some(355)))
    );
    assert_eq!(
        site_impact(&snapshot, "worker2"),
        Some((Degraded, 50, Some(50)))
    );
    assert_eq!(site_impact(&snapshot, "master2"), None);
    let critical = "Critical SingleInstance Fails worker1 355";
    assert_findings(
        &snapshot,
        &[critical, "Warning SlowFailover Fails worker2 50"],
    );
}

#[test]
fn only_routes_whose_backend_is_lost_are_down() {
    let mut snapshot = with_site(&["master2", "master3"], &["worker1"]);
    let admin = pod("deployment/shop/admin", "shop/admin", "worker2");
    snapshot.pods.push(admin);
    for (host, path, backend) in [
        ("www.example.com", "/", "shop/web"),
        ("admin.example.com", "/login", "shop/admin"),
    ] {
        snapshot.routes.push(Route {
            host: Some(host.to_owned()),
            path: path.to_owned(),
            backends: vec![backend.into()],
            ..snapshot.routes[0].clone()
        });
    }
    let failures = predict(&snapshot).failures;
    let affected = |node: &str| {
        let failure = failures.iter().find(|it| it.domain.name == node).unwrap();
        let targets = failure.impacts.iter().map(|impact| &impact.target);
        let sites = targets.filter(|target| matches!(target, ImpactTarget::Site { .. }));
        Vec::from_iter(sites.map(ImpactTarget::name))
    };
    assert_eq!(affected("worker1"), ["shop.example.com"]);
    assert_eq!(affected("worker2"), ["admin.example.com/login"]);
}

#[test]
fn local_traffic_policy_is_suggested_only_if_it_is_not_set() {
    let mut snapshot = with_site(&WORKERS, &WORKERS);
    for is_local in [false, true] {
        snapshot.services[1].is_local = is_local;
        let fix = &predict(&snapshot).findings[0].fix;
        assert_eq!(fix.contains("externalTrafficPolicy"), !is_local, "{fix}");
    }
}

#[test]
fn shares_of_failed_requests_compound_across_hops() {
    let mut snapshot = with_site(&WORKERS, &WORKERS);
    assert_eq!(
        site_impact(&snapshot, "worker1"),
        Some((Degraded, 75, Some(50)))
    );
    snapshot.services[1].is_local = true;
    assert_eq!(
        site_impact(&snapshot, "worker1"),
        Some((Degraded, 50, Some(50)))
    );

    let mut snapshot = with_site(&WORKERS, &["master2", "master3"]);
    snapshot.services[1].is_local = true;
    assert_eq!(
        site_impact(&snapshot, "worker1"),
        Some((Failover, 100, Some(6)))
    );
}

#[test]
fn lost_pods_stay_in_their_service_without_a_control_plane() {
    let mut snapshot = with_site(&WORKERS, &["master2", "worker2"]);
    assert_eq!(
        site_impact(&snapshot, "master2"),
        Some((Degraded, 50, Some(50)))
    );
    snapshot.control_plane[2].ready = false;
    assert_eq!(
        site_impact(&snapshot, "master2"),
        Some((Degraded, 50, None))
    );
}

#[test]
fn node_port_is_critical_only_with_replicas() {
    for (nodes, expected) in [
        (&["worker1"][..], "Warning SingleInstance Fails worker1 355"),
        (&["worker1"; 2], "Critical NotSpread Fails worker1 355"),
    ] {
        let mut snapshot = with_web(nodes);
        snapshot.services.push(ServiceSnapshot {
            node_ports: vec![30080],
            ..service("shop/web", "10.96.0.3")
        });
        assert_findings(&snapshot, &[expected]);
    }
}

#[test]
fn dns_and_webhooks_for_pods_are_critical() {
    let mut snapshot = healthy();
    snapshot.pods[1].node = Some("worker1".into());
    assert_findings(&snapshot, &["Critical NotSpread Dns Fails worker1 355"]);

    let mut snapshot = with_web(&["worker1"]);
    snapshot.dependencies.clear();
    let webhook = "policy.test".to_owned();
    snapshot.webhooks.insert(webhook.clone(), "shop/web".into());
    assert_findings(&snapshot, &["Note SingleInstance Fails worker1 355"]);
    snapshot.pod_webhooks.insert(webhook);
    assert_findings(
        &snapshot,
        &["Critical SingleInstance Webhook Fails worker1 355"],
    );
}

#[test]
fn single_controller_is_only_a_note_unless_it_serves_an_api() {
    let changes: [fn(&mut PodSnapshot); 3] = [
        |pod| pod.services.clear(),
        |pod| pod.is_leader = true,
        |pod| pod.priority = 2_000_000_000,
    ];
    let mut snapshot = healthy();
    for change in changes {
        snapshot = with_web(&["worker1"]);
        change(web(&mut snapshot));
        assert_findings(&snapshot, &["Note SingleInstance Fails worker1 355"]);
    }
    let group = "metrics.k8s.io".to_owned();
    snapshot.api_services.insert(group, "shop/web".into());
    assert_findings(&snapshot, &["Warning SingleInstance Fails worker1 355"]);
}

#[test]
fn pod_that_is_not_replaced_has_no_downtime_estimate() {
    let changes: [fn(&mut PodSnapshot); 5] = [
        |pod| pod.toleration_seconds = None,
        |pod| pod.tie = Some(NodeConstraint::Claim("data".to_owned())),
        |pod| pod.owner = Some("statefulset/shop/web".into()),
        |pod| pod.owner = Some("virtualmachine/shop/web".into()),
        |pod| pod.owner = Some("pod/shop/web".into()),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut snapshot = with_web(&["worker1"]);
        change(web(&mut snapshot));
        assert_findings(&snapshot, &["Warning NotReplaced Fails worker1"]);

        let mut twin = with_web(&WORKERS);
        twin.pods[2..].iter_mut().for_each(change);
        let never_evicted = (index == 0).then_some("Warning NotReplaced Fails worker1 worker2");
        assert_findings(&twin, never_evicted.as_slice());
    }
}

#[test]
fn obstacles_depend_on_whether_other_pods_remain() {
    let both = Some("Warning NotReplaced Fails worker1 worker2");
    for (obstacle, spread) in [
        (PodObstacle::LocalImage(String::new()), None),
        (PodObstacle::AttachedVolume(String::new()), None),
        (PodObstacle::OwnWebhook(String::new()), None),
        (PodObstacle::Quota(String::new()), None),
        (PodObstacle::Rejected(String::new()), both),
        (PodObstacle::MissingConfigMap(String::new()), both),
    ] {
        let mut snapshot = with_web(&["worker1"]);
        snapshot.obstacles.insert(WEB.into(), [obstacle].into());
        assert_findings(&snapshot, &["Warning NotReplaced Fails worker1"]);
        snapshot.pods.push(pod(WEB, "shop/web", "worker2"));
        assert_findings(&snapshot, spread.as_slice());
    }
}

#[test]
fn workload_with_data_is_not_told_to_add_replicas() {
    let mut snapshot = with_web(&["worker1"]);
    let adds_pods = |it: &Snapshot| predict(it).findings[0].fix.contains("`replicas: 2`");
    assert!(adds_pods(&snapshot));
    web(&mut snapshot).volume = volume(None);
    assert!(!adds_pods(&snapshot));
}

#[test]
fn unready_pods_are_reported_once_redundancy_is_gone() {
    let mut snapshot = with_web(&["master2", "worker1", "worker2"]);
    snapshot.pods[2].ready = false;
    assert_findings(&snapshot, &[]);
    snapshot.pods[3].ready = false;
    assert_findings(&snapshot, &["Warning Unready Fails worker2 355"]);
    snapshot.pods[4].ready = false;
    assert_findings(&snapshot, &["Warning Unready Now"]);
}

#[test]
fn pinned_members_of_a_budget_are_notes_until_they_share_a_node() {
    for (third, is_quorum_lost) in [("master2", false), ("worker1", true)] {
        let mut snapshot = healthy();
        for (name, node) in [("a", "worker1"), ("b", "worker2"), ("c", third)] {
            snapshot.pods.push(PodSnapshot {
                tie: Some(NodeConstraint::Field("nodeSelector".to_owned())),
                has_persistent_volume: Some(true),
                ..pod(&format!("deployment/store/{name}"), name, node)
            });
        }
        add_budget(&mut snapshot, "store/monitors", 2);
        let mut findings = predict(&snapshot).findings;
        findings.retain(|it| it.severity != super::Severity::Note);
        let rules = Vec::from_iter(findings.iter().map(|it| it.rule));
        assert_eq!(
            rules,
            is_quorum_lost.then_some(super::Rule::Quorum).as_slice()
        );
    }
}

#[test]
fn quorum_needs_a_majority_on_one_node_and_peer_discovery() {
    let lost = Some("Warning Quorum Fails worker1");
    for (third, address, expected) in [
        ("worker1", "", lost),
        ("master2", "", None),
        ("worker1", "10.96.0.3", None),
    ] {
        let mut snapshot = healthy();
        let members = ["worker1", "worker2", third];
        let pods = members.map(|node| PodSnapshot {
            volume: volume(None),
            ..pod("statefulset/shop/db", "shop/db", node)
        });
        snapshot.pods.extend(pods);
        snapshot.services.push(service("shop/db", address));
        assert_findings(&snapshot, expected.as_slice());
        // A Service for some of the pods does not let them find each other.
        snapshot.pods[3].services.clear();
        assert_findings(&snapshot, &[]);
    }
}

#[test]
fn zone_takes_down_what_is_spread_only_across_its_nodes() {
    let mut snapshot = healthy();
    set_zones(&mut snapshot, ["a", "b", "c", "a", "b"]);
    assert_findings(&snapshot, &[]);
    set_zones(&mut snapshot, ["a", "a", "b", "c", "c"]);
    assert_findings(
        &snapshot,
        &[
            r#"Critical NotSpread Dns ZoneFails { zone: "zone c" } worker1 worker2 355"#,
            r#"Critical Quorum Etcd ZoneFails { zone: "zone a" } master1 master2"#,
        ],
    );
    set_zones(&mut snapshot, ["a"; 5]);
    assert_findings(&snapshot, &["Note NotSpread Machine Now"]);
}

#[test]
fn zonal_volume_survives_a_node_but_not_its_zone() {
    let mut snapshot = with_web(&["worker1"]);
    set_zones(&mut snapshot, ["b", "a", "c", "a", "b"]);
    web(&mut snapshot).volume = volume(Some("a"));
    restrict(&mut snapshot, &["master2", "worker1"]);
    assert_findings(
        &snapshot,
        &[
            r#"Warning NotReplaced ZoneFails { zone: "zone a" } master2 worker1"#,
            "Warning SingleInstance Fails worker1 355",
        ],
    );
}

/// Returns a cluster in which `WEB` fills 60% of worker1, and another pod 60% of worker2.
fn too_full() -> Snapshot {
    let memory = |memory| Resources {
        memory,
        ..Resources::default()
    };
    let mut snapshot = with_web(&["worker1"]);
    web(&mut snapshot).requests = memory(60);
    restrict(&mut snapshot, &WORKERS);
    snapshot.pods[1].requests = memory(60);
    for node in &mut snapshot.nodes {
        node.allocatable = Some(memory(100));
    }
    snapshot
}

#[test]
fn no_recovery_time_is_stated_without_room() {
    let mut snapshot = too_full();
    let unplaced = "Warning NotReplaced Fails worker1";
    assert_findings(&snapshot, &["Warning Capacity Fails worker1", unplaced]);
    // With a higher priority, the pod can make room for itself.
    web(&mut snapshot).priority = 1;
    let replaced = "Warning SingleInstance Fails worker1 355";
    assert_findings(&snapshot, &["Warning Capacity Fails worker1", replaced]);
    snapshot.pods[1].requests.memory = 40;
    assert_findings(&snapshot, &[replaced]);
}

#[test]
fn simulation_overrides_the_estimate() {
    let mut snapshot = too_full();
    let results = snapshot
        .failure_domains()
        .into_iter()
        .map(|domain| Rescheduling {
            domain,
            pending: [].into(),
            preempted: [].into(),
        });
    snapshot.simulated = results.collect();
    assert_findings(&snapshot, &["Warning SingleInstance Fails worker1 355"]);

    let victim = snapshot.pods[1].name.clone();
    snapshot.simulated[3].preempted.insert(victim.clone());
    snapshot.simulated[3].pending.insert(victim, String::new());
    let failure = &predict(&snapshot).failures[3];
    assert_eq!(
        failure.preempted,
        ["deployment/kube-system/coredns".into()].into()
    );
    assert_eq!(failure.impacts[0].effect, Down);
}

#[test]
fn drain_is_blocked_by_a_budget_without_slack_or_by_two_budgets() {
    let blocked = "Warning DrainBlocked Drained worker1 worker2";
    let mut snapshot = with_web(&WORKERS);
    add_budget(&mut snapshot, "shop/a", 1);
    assert_findings(&snapshot, &[]);
    add_budget(&mut snapshot, "shop/b", 1);
    assert_findings(&snapshot, &[blocked]);

    let mut snapshot = with_web(&WORKERS);
    add_budget(&mut snapshot, "shop/a", 2);
    assert_findings(&snapshot, &[blocked]);
    snapshot
        .budgets
        .values_mut()
        .for_each(|it| it.is_managed = true);
    assert_findings(&snapshot, &["Note DrainBlocked Drained worker1 worker2"]);
}

#[test]
fn drain_is_blocked_if_evicted_pods_have_no_other_node() {
    let mut snapshot = with_web(&["worker1"; 2]);
    add_budget(&mut snapshot, "shop/a", 1);
    restrict(&mut snapshot, &WORKERS);
    assert_findings(&snapshot, &["Warning NotSpread Fails worker1 355"]);
    restrict(&mut snapshot, &["worker1"]);
    let blocked = "Warning DrainBlocked Drained worker1";
    assert_findings(&snapshot, &["Warning NotSpread Fails worker1", blocked]);
}

#[test]
fn machine_outside_the_cluster_takes_down_only_the_sites_at_its_address() {
    let mut snapshot = with_site(&["worker1", "worker2"], &["worker1", "worker2"]);
    for (name, address) in [("balancer", "192.0.2.240"), ("etcd1", "192.0.2.241")] {
        snapshot.machines.entry(name.into()).or_default();
        snapshot.addresses.insert(name.into(), address.to_owned());
    }
    assert_eq!(site_impact(&snapshot, "balancer"), Some((Down, 100, None)));
    assert_eq!(site_impact(&snapshot, "etcd1"), None);
    let mut findings = predict(&snapshot).findings;
    findings.retain(|finding| finding.severity == Severity::Critical);
    let [finding] = &findings[..] else {
        panic!("{findings:?}");
    };
    assert_eq!(finding.id(), "single-instance:machine@balancer");
    assert_eq!(finding.targets[0].name(), "shop.example.com");
}

#[test]
fn lost_data_needs_every_copy_to_be_hit_and_counts_unready_pods() {
    let mut snapshot = healthy();
    snapshot.services.push(service("shop/db", "10.96.0.9"));
    for node in WORKERS {
        let mut member = pod("statefulset/shop/db", "shop/db", node);
        member
            .signs
            .extend([Sign::RunsDatabase, Sign::KeepsNothing]);
        snapshot.pods.push(member);
    }
    let lost = |snapshot: &Snapshot, nodes: &[&str]| {
        let nodes = Vec::from_iter(nodes.iter().map(|&node| node.into()));
        Vec::from_iter(lost_data(snapshot, &nodes).into_keys().map(|it| it.name))
    };
    assert_eq!(lost(&snapshot, &[]), [""; 0]);
    assert_eq!(lost(&snapshot, &["worker1"]), [""; 0]);
    assert_eq!(lost(&snapshot, &WORKERS), ["db"]);
    snapshot.pods.pop();
    snapshot.pods.last_mut().unwrap().ready = false;
    assert_eq!(lost(&snapshot, &["worker1"]), ["db"]);
    assert_eq!(lost(&snapshot, &["worker2"]), [""; 0]);
}
