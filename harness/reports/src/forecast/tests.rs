use serde_json::{Value, json};

use super::*;

/// Returns a cluster with one single-pod Deployment per node. The last one is a site, and the
/// others have a caller.
fn cluster(nodes: usize, namespace_of_site: &str) -> Snapshot {
    let pod = |name: &str, index: usize| {
        json!({
            "name": name,
            "owner": format!("deployment/{name}"),
            "node": format!("node{index}"),
            "ready": true,
            "toleration-seconds": 300,
            "services": [name],
        })
    };
    let site = format!("{namespace_of_site}/zoo");
    let mut pods = Vec::from_iter((1..nodes).map(|index| pod(&format!("a/app{index}"), index)));
    pods.push(pod(&site, nodes));
    let service = json!({
        "name": site,
        "external-addresses": ["192.0.2.1"],
        "ports": [{ "port": 80, "scheme": "http" }],
    });
    let call = |index| json!({ "workload": "deployment/a/client", "service": format!("a/app{index}"), "evidence": "arguments" });
    let calls = Value::from_iter((1..nodes).map(call));
    serde_json::from_value(json!({ "pods": pods, "services": [service], "dependencies": calls }))
        .unwrap()
}

fn report(snapshot: &Snapshot) -> CheckReport {
    CheckReport::of(snapshot, &Filter::default())
}

#[test]
fn text_starts_with_the_worst_finding_and_fits_in_forty_lines() {
    let mut snapshot = cluster(200, "z");
    // Findings about settings cannot share an entry.
    let differences =
        (0..50).map(|index| json!({ "program": format!("unit{index}"), "flag": "--a" }));
    snapshot.differences = serde_json::from_value(Value::from_iter(differences)).unwrap();
    let report = report(&snapshot);
    assert_eq!((report.critical(), report.warnings()), (1, 249));
    let text = report.text(false);
    assert!((35..=40).contains(&text.lines().count()), "{text}");
    assert!(text.lines().nth(2).unwrap().contains("z/zoo"), "{text}");
    assert_eq!(report.text(true).matches("id: ").count(), 250);
}

#[test]
fn namespaces_limit_findings_and_sites() {
    for (namespace, expected) in [("a", (0, 2, 0)), ("z", (1, 0, 1))] {
        let filter = Filter {
            namespaces: vec![namespace.to_owned()],
            ..Filter::default()
        };
        let report = CheckReport::of(&cluster(3, "z"), &filter);
        let counts = (report.critical(), report.warnings(), report.targets.len());
        assert_eq!(counts, expected);
    }
}

#[test]
fn accepted_finding_stays_accepted_when_its_pod_moves() {
    let ids = ["single-instance:deployment/z/zoo", "quorum:etcd"];
    let filter = Filter {
        accepted: Accepted(ids.map(|id| (id.to_owned(), "a demo".to_owned())).into()),
        ..Filter::default()
    };
    for nodes in [2, 3] {
        let report = CheckReport::of(&cluster(nodes, "z"), &filter);
        assert_eq!((report.critical(), report.accepted.len()), (0, 1));
        assert_eq!(report.unmatched, [ids[1]]);
    }
}

#[test]
fn scenario_fails_the_node_of_the_worst_remaining_finding() {
    let mut filter = Filter::default();
    let mut scenarios = Vec::new();
    while let Some(scenario) = CheckReport::of(&cluster(2, "z"), &filter).scenario {
        filter.accepted.0.insert(scenario.finding, String::new());
        scenarios.push(scenario.yaml);
    }
    assert_eq!(
        scenarios,
        [
            "{ name: test, always: [http: { service: z/zoo, outage-below: 10s }], \
             steps: [kill: node2, hold: 90s, restore: node2] }",
            "{ name: test, steps: [kill: node1, hold: 90s, \
             expect: { deployment: a/app1, pods: at-least 1, within: 10s }, restore: node1] }",
        ]
    );
}

#[test]
fn scenario_probes_the_route_that_fails() {
    let mut snapshot = cluster(2, "z");
    snapshot.services.clear();
    let route = |host: &str, path: &str, backend: &str| {
        json!({
            "entry": { "kind": "ingress", "name": "z/all" },
            "addresses": ["192.0.2.1"],
            "scheme": "http",
            "host": host,
            "path": path,
            "backends": [backend],
        })
    };
    let routes = json!([
        route("example.com", "/", "z/elsewhere"),
        route("zoo.example.com", "/api", "z/zoo")
    ]);
    snapshot.routes = serde_json::from_value(routes).unwrap();
    let yaml = report(&snapshot).scenario.unwrap().yaml;
    let probe = r#"sites: { include: "ingress/z/all:*/api","#;
    assert!(yaml.contains(probe), "{yaml}");
}

#[test]
fn html_has_a_cell_for_each_node_and_target_and_escapes_names() {
    let html = report(&cluster(3, "<b>")).html().unwrap();
    assert_eq!(html.matches(r#"<td class="stops">"#).count(), 1);
    assert_eq!(
        html.matches(r#"<td class="unaffected">"#).count(),
        // The three targets that nothing affects share a column.
        3 * 2 - 1
    );
    assert!(!html.contains("<b>"));
}
