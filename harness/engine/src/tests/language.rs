//! Tests of the titles and validation errors of checks and thresholds.

use super::{loaded, problems, scenario};

/// Returns the planner's error messages, or an empty string if the steps are valid.
fn plan_errors(text: &str) -> String {
    let problems = crate::plan::check(&scenario(text).unwrap());
    problems.iter().map(|problem| problem.message()).collect()
}

#[test]
fn invariants_have_readable_titles() {
    let text =
        "always: [{ watch: { none-missed: true, none-repeated: true } }]\nsteps: [{ hold: 1s }]";
    let titles: Vec<_> = scenario(text)
        .unwrap()
        .always
        .iter()
        .map(|always| always.invariant.to_string())
        .collect();
    insta::assert_snapshot!(titles.join("\n"), @"
    a watch misses no acknowledged write to the API
    a watch repeats no write to the API
    no acknowledged write to the API is lost or out of order
    ");
}

#[test]
fn checks_have_readable_titles() {
    let checks = [
        "not: { api: unreachable }",
        "not: { etcd: leaderless }",
        "not: { etcd: alarmed }",
        "not: { writes: stopped }",
        "etcd: healthy",
        "certificates: valid, valid-for: 30d",
        "pods: connected, of: sh-cgi, port: 80",
    ];
    let titles = checks.map(|check| {
        let text = format!("steps: [{{ expect: {{ {check}, within: 1m }} }}]");
        scenario(&text).unwrap().steps[0].to_string()
    });
    insta::assert_snapshot!(titles.join("\n"), @"
    expect the API reachable through the load balancer within 1m
    expect etcd with a leader within 1m
    expect no etcd alarm within 1m
    expect some write to the API acknowledged within 1m
    expect etcd healthy with 3 members within 1m
    expect all certificates valid for 30d within 1m
    expect the pods of sh-cgi connected on port 80 within 1m
    ");
}

#[test]
fn check_on_chosen_requires_matching_role() {
    for (target, check, is_rejected) in [
        ("one-master", "api: { is: reachable, on: chosen }", false),
        ("one-worker", "api: { is: reachable, on: chosen }", true),
        ("one-worker", "node: chosen, is: ready", false),
        ("one-worker", "deployment: web, pods: 4, on: chosen", false),
        ("vip-holder", "deployment: web, pods: 4, on: chosen", true),
    ] {
        let text =
            format!("steps: [{{ reboot: {target} }}, {{ expect: {{ {check}, within: 1m }} }}]");
        assert_eq!(!plan_errors(&text).is_empty(), is_rejected, "{text}");
    }
}

#[test]
fn invalid_invariants_are_explained() {
    let invariants = [
        "api: balanced",
        "writes: stopped",
        "writes: present",
        "virtual-ip: held",
        "lease: kube-scheduler, is: moved",
        "etcd: healthy, members: 4",
        "node: balancer1, is: ready",
        "watch: {}",
        "api: { latency-p99-below: 4s }",
        "http: { url: 'ftp://master1/', outage-below: 5s }",
        "tcp: { address: master1, outage-below: 5s }",
        "lookup: { name: 'master1:53', outage-below: 5s }",
        "lookup: { name: web.default.svc, outage-below: 5s }",
        "lookup: { name: example.com, from: worker1, outage-below: 5s }",
    ];
    let messages = invariants.map(|invariant| {
        let text = format!("always: [{{ {invariant} }}]\nsteps: [{{ hold: 1s }}]");
        format!("{invariant}\n{}", problems(&text))
    });
    insta::assert_snapshot!(messages.concat());
}

#[test]
fn host_may_not_reach_a_server_outside_a_built_cluster() {
    for host in [
        "shop.example.com",
        "shop",
        "localhost",
        "127.0.0.1",
        "192.0.2.7",
        "[2001:db8::1]",
        "3221225991",
    ] {
        for client in [
            format!("http: {{ url: 'https://{host}/', method: POST"),
            format!("tcp: {{ address: '{host}:443'"),
            format!("lookup: {{ name: '{host}'"),
            format!("journey: {{ name: a, run: 'true', url: 'http://{host}/'"),
        ] {
            for text in [
                format!("always: [{client}, outage-below: 5s }}]\nsteps: [hold: 1s]"),
                format!("steps: [expect: {{ {client} }}, within: 5s }}]"),
            ] {
                assert!(loaded(&text).is_err(), "{text}");
                assert!(problems(&text).contains("--cluster"), "{text}");
            }
        }
    }
}

#[test]
fn valid_invariants_have_no_warnings() {
    let text = "
        always:
          - etcd: healthy
            members: 3
          - api: { latency-p99-below: 3s }
          - http: { url: 'http://master1/', outage-below: 5s }
          - tcp: { address: '172.27.11.10:80', outage-below: 5s }
          - lookup: { name: web.default.svc, from: worker1, outage-below: 5s }
        steps: [{ hold: 1s }]";
    assert!(
        loaded(text).unwrap().warnings.is_empty(),
        "{}",
        problems(text)
    );
}

#[test]
fn power_steps_on_etcd_are_rejected_unless_it_has_its_own_machines() {
    for step in ["kill", "stop", "reboot", "crash", "pause"] {
        let text = |topology, on| format!("topology: {topology}\nsteps: [{{ {step}: {on} }}]");
        scenario(&text("stacked-3", "etcd")).unwrap_err();
        scenario(&text("stacked-3", "etcd-leader")).unwrap();
        scenario(&text("external-etcd", "etcd")).unwrap();
    }
    scenario("topology: stacked-3\nsteps: [{ stop-service: { service: etcd, on: etcd } }]")
        .unwrap();
    insta::assert_snapshot!(problems("topology: stacked-3\nsteps: [{ stop: etcd }]"), @"
    `stop` acts on whole machines, and etcd runs on the masters of this cluster
    fix: to stop one etcd member, write `stop-service: { service: etcd, on: not-etcd-leader }`; for the machines, write `stop: masters`
    ");
}

#[test]
fn default_daemonset_cannot_be_expected_only_on_masters_if_there_are_workers() {
    let text = |topology| {
        format!(
            "topology: {topology}\nsteps: [{{ expect: {{ daemonset: sh-cgi, pods: one-per-master, within: 1m }} }}]"
        )
    };
    scenario(&text("stacked-3")).unwrap();
    scenario(&text("stacked-3-workers")).unwrap_err();
    insta::assert_snapshot!(problems(&text("stacked-3-workers")), @"
    `sh-cgi` also runs on the workers of this topology
    fix: write `pods: one-per-node`
    ");
}
