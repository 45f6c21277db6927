//! Tests of the titles and validation errors of checks and thresholds.

use quorate_syntax::Rendering;

use super::{loaded, scenario};

/// Renders a scenario's errors, or its warnings if it is valid.
fn problems(text: &str) -> String {
    loaded(text).map_or_else(
        |errors| errors,
        |loaded| loaded.warnings.render(Rendering::Plain),
    )
}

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
    assert_eq!(
        titles,
        [
            "a watch misses no acknowledged write to the API",
            "a watch repeats no write to the API"
        ]
    );
}

#[test]
fn checks_have_readable_titles() {
    for (check, title) in [
        (
            "not: { api: unreachable }",
            "the API reachable through the load balancer",
        ),
        ("not: { etcd: leaderless }", "etcd with a leader"),
        ("not: { etcd: alarmed }", "no etcd alarm"),
        (
            "not: { writes: stopped }",
            "some write to the API acknowledged",
        ),
        ("etcd: healthy", "etcd healthy with 3 members"),
        (
            "certificates: valid, valid-for: 30d",
            "all certificates valid for 30d",
        ),
        (
            "pods: connected, of: sh-cgi, port: 80",
            "the pods of sh-cgi connected on port 80",
        ),
    ] {
        let scenario =
            scenario(&format!("steps: [{{ expect: {{ {check}, within: 1m }} }}]")).unwrap();
        assert_eq!(
            scenario.steps[0].to_string(),
            format!("expect {title} within 1m")
        );
    }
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
    for (invariant, problem) in [
        ("api: balanced", "cannot be an invariant"),
        ("writes: stopped", "cannot be an invariant"),
        ("writes: present", "cannot be an invariant"),
        ("virtual-ip: held", "cannot be an invariant"),
        ("lease: kube-scheduler, is: moved", "cannot be an invariant"),
        ("etcd: healthy, members: 4", "has only 3 etcd members"),
        ("node: balancer1, is: ready", "is not a master or a worker"),
        ("watch: {}", "has no threshold"),
        (
            "api: { latency-p99-below: 4s }",
            "this threshold always holds",
        ),
        (
            "http: { url: 'ftp://master1/', outage-below: 5s }",
            "is not a valid url",
        ),
        (
            "tcp: { address: master1, outage-below: 5s }",
            "is not a valid address",
        ),
        (
            "lookup: { name: 'master1:53', outage-below: 5s }",
            "is not a valid name",
        ),
        (
            "lookup: { name: web.default.svc, outage-below: 5s }",
            "add `from: nodes`",
        ),
        (
            "lookup: { name: example.com, from: worker1, outage-below: 5s }",
            "is not a machine",
        ),
    ] {
        let problems = problems(&format!(
            "always: [{{ {invariant} }}]\nsteps: [{{ hold: 1s }}]"
        ));
        assert!(problems.contains(problem), "{invariant}: {problems}");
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
        let problems = scenario(&text("stacked-3", "etcd")).unwrap_err();
        assert!(problems.contains("stop-service"), "{problems}");
        scenario(&text("stacked-3", "etcd-leader")).unwrap();
        scenario(&text("external-etcd", "etcd")).unwrap();
    }
    scenario("topology: stacked-3\nsteps: [{ stop-service: { service: etcd, on: etcd } }]")
        .unwrap();
}

#[test]
fn default_daemonset_cannot_be_expected_only_on_masters_if_there_are_workers() {
    let text = |topology| {
        format!(
            "topology: {topology}\nsteps: [{{ expect: {{ daemonset: sh-cgi, pods: one-per-master, within: 1m }} }}]"
        )
    };
    scenario(&text("stacked-3")).unwrap();
    let problems = scenario(&text("stacked-3-workers")).unwrap_err();
    assert!(problems.contains("one-per-node"), "{problems}");
}
