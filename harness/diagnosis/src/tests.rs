//! Cases in which the diagnosis must say something, or nothing. The sick clusters in `bugs/sick` have more.

use quorate_model::event::Event;
use quorate_model::history::History;
use quorate_model::{App, MachineName, Moment, Subject, Symptom, SymptomKind};
use serde_json::{Value, json};

use super::{diagnose, stops, weaknesses};

const API_FAILS: Option<SymptomKind> = Some(SymptomKind::ApiUnavailable);
const STILL_READY: Option<SymptomKind> = Some(SymptomKind::LossUnnoticed);

/// The events of a run with two masters. master1 is killed after 10 s.
struct Run(Vec<Event>);

impl Run {
    fn new() -> Self {
        let mut run = Self(Vec::new());
        for name in ["master1", "master2"] {
            run.add(
                1.0,
                json!({ "kind": "node", "node": name, "ready": "True", "reason": "", "roles": [] }),
            );
        }
        run.add(
            1.0,
            json!({ "kind": "readyz", "machine": "master2", "ready": true }),
        );
        let begun = "1970-01-01T00:00:00Z";
        run.add(10.0, json!({ "kind": "fault", "machine": "master1", "verb": "kill", "mode": "lasting", "effects": ["powered-off"], "begun": begun, "proof": "" }));
        run
    }

    fn add(&mut self, at: f64, mut event: Value) {
        event["at"] = json!(at);
        event["wall"] = json!("1970-01-01T00:00:00Z");
        self.0.push(serde_json::from_value(event).unwrap());
    }

    /// Adds a request for each second up to 40 s. Those from this second on fail.
    fn with_requests(mut self, failing_from: u32) -> Self {
        for at in 11..=40 {
            self.add(
                at.into(),
                json!({ "kind": "api-sample", "ok": at < failing_from, "latency-ms": 1.0 }),
            );
        }
        self
    }

    /// Starts master1 again after 20 s.
    fn with_start(mut self) -> Self {
        self.add(20.0, json!({ "kind": "fault", "machine": "master1", "verb": "start", "mode": "revert", "effects": ["powered-on"], "reverted": [{ "verb": "kill", "mode": "lasting", "effects": ["powered-off"] }], "begun": "1970-01-01T00:00:00Z", "proof": "" }));
        self
    }

    /// Sets the state of the machines before the first fault.
    fn with_first_snapshot(mut self, machines: &Value) -> Self {
        self.add(20.0, json!({ "kind": "first-snapshot", "addresses": { "master1": "192.0.2.1" }, "machines": machines }));
        self
    }

    /// The lines of the diagnosis, if these are the machines of the snapshot.
    fn lines(mut self, at: f64, symptom: Option<impl Into<Symptom>>, machines: &Value) -> String {
        let addresses =
            json!({ "master1": "192.0.2.1", "master2": "192.0.2.2", "balancer": "192.0.2.9" });
        let services = json!([{ "name": "default/kubernetes" }]);
        self.add(at, json!({ "kind": "snapshot", "addresses": addresses, "machines": machines, "services": services }));
        let symptom: Option<Symptom> = symptom.map(Into::into);
        let lines = diagnose(
            &History::of(&self.0),
            symptom.as_ref(),
            Moment::from_secs(at),
        )
        .lines();
        let lines = lines
            .iter()
            .map(|(label, text)| format!("{label}: {text}\n"));
        lines.collect()
    }
}

#[test]
fn without_a_failure_a_normal_wait_is_no_finding() {
    for (at, symptom, is_named) in [
        (20.0, None, false),
        (120.0, None, true),
        (20.0, STILL_READY, true),
    ] {
        let lines = Run::new().lines(at, symptom, &json!({}));
        assert_eq!(
            lines.contains("has not noticed yet"),
            is_named,
            "{at} {lines}"
        );
    }
}

#[test]
fn a_balancer_is_blamed_only_if_requests_pass_through_it_and_keep_failing() {
    let nginx = json!({
        "units": { "nginx": { "state": "active" } },
        "files": { "/etc/nginx/nginx.conf": ["server 192.0.2.1:6443;", "server 192.0.2.2:6443;"] },
    });
    for (machine, failing_from, is_blamed) in [
        ("balancer", 20, true),
        ("balancer", 39, false),
        ("master2", 20, false),
    ] {
        let run = Run::new().with_requests(failing_from);
        let lines = run.lines(40.0, API_FAILS, &json!({ machine: nginx }));
        assert_eq!(
            lines.contains("keeps sending requests to master1"),
            is_blamed,
            "{machine} {failing_from} {lines}"
        );
    }
}

#[test]
fn without_a_remedy_the_unusual_calls_and_the_gaps_are_listed() {
    let calls = json!([
        { "program": "cilium-agent", "to": "192.0.2.1:6443" },
        { "program": "etcd", "to": "192.0.2.1:2380" },
        { "program": "kube-apiserver", "to": "192.0.2.1:39388" },
        { "program": "backup", "to": "192.0.2.9:22" },
    ]);
    let machines = json!({ "master2": { "calls": calls, "is-incomplete": true } });
    assert_eq!(
        Run::new().lines(40.0, API_FAILS, &machines),
        "because: no cause found
not seen: some logs and connections of master2, because the time was up
calls: cilium-agent on master2 keeps calling master1:6443
"
    );
}

#[test]
fn a_member_that_still_follows_a_lost_leader_waits_for_the_election_timeout() {
    let manifest = json!({ "/etc/kubernetes/manifests/etcd.yaml": ["--election-timeout=30000"] });
    for (leader, is_named) in [("master1", true), ("master2", false)] {
        let mut run = Run::new();
        for name in ["master1", "master2", "master3"] {
            run.add(11.0, json!({ "kind": "etcd", "machine": name, "healthy": name != "master1", "member": name, "leader": leader, "members": 3 }));
        }
        let lines = run.lines(
            30.0,
            API_FAILS,
            &json!({ "master2": { "files": manifest } }),
        );
        assert_eq!(
            lines.contains("--election-timeout=30000"),
            is_named,
            "{lines}"
        );
    }
}

#[test]
fn only_an_application_can_be_said_to_wait_until_a_node_is_not_ready() {
    for (to, findings) in [(json!({ "http": "http://shop" }), 1), (json!("api"), 0)] {
        let client = json!({ "probe": { "to": to, "reused": true } });
        let mut run = Run::new();
        for at in 11..80 {
            run.add(
                at.into(),
                json!({ "kind": "app-sample", "app": client, "ok": at > 55, "latency-ms": 1.0 }),
            );
            if at == 55 {
                run.add(55.0, json!({ "kind": "node", "node": "master1", "ready": "Unknown", "reason": "", "roles": [] }));
            }
        }
        let history = History::of(&run.0);
        assert_eq!(
            weaknesses(&run.0, &history, &[], history.now).len(),
            findings,
            "{client}"
        );
    }
}

#[test]
fn the_grace_period_is_blamed_only_for_a_wait_that_it_can_explain() {
    for (at, flag, is_blamed) in [
        (40.0, "--leader-elect=true", true),
        (150.0, "--leader-elect=true", false),
        (150.0, "--node-monitor-grace-period=5m", true),
    ] {
        let files = json!({ "/etc/kubernetes/manifests/kube-controller-manager.yaml": [flag] });
        let lines = Run::new().lines(at, STILL_READY, &json!({ "master2": { "files": files } }));
        assert_eq!(lines.contains("change: lower"), is_blamed, "{lines}");
    }
}

#[test]
fn a_member_that_is_alone_after_a_boot_is_named_unless_a_procedure_came_later() {
    for has_procedure in [false, true] {
        let mut run = Run::new().with_start();
        if has_procedure {
            run.add(21.0, json!({ "kind": "procedure", "machines": [] }));
        }
        run.add(
            22.0,
            json!({ "kind": "etcd", "machine": "master1", "healthy": true, "members": 1 }),
        );
        run.add(
            22.0,
            json!({ "kind": "etcd", "machine": "master2", "healthy": false }),
        );
        let lines = run.lines(30.0, Some(SymptomKind::DataLost), &json!({}));
        assert_eq!(
            lines.contains("a cluster of its own"),
            !has_procedure,
            "{lines}"
        );
    }
}

#[test]
fn an_old_edit_matters_only_on_a_machine_that_has_started_again() {
    for (machine, is_named) in [("master1", true), ("master2", false)] {
        let machines =
            json!({ machine: { "edited": [{ "program": "kubelet", "path": "/etc/file" }] } });
        let run = Run::new().with_start().with_first_snapshot(&machines);
        let lines = run.lines(40.0, API_FAILS, &machines);
        assert_eq!(
            lines.contains("took effect only at its restart"),
            is_named,
            "{lines}"
        );
    }
}

#[test]
fn an_expired_certificate_is_blamed_only_if_its_program_complains() {
    for (message, label) in [
        ("Unauthorized", "because"),
        ("no route to host", "also seen"),
    ] {
        let machines = json!({ "master2": {
            "expired": [{ "program": "kubelet", "path": "/etc/file" }],
            "errors": [{ "program": "kubelet", "message": message }],
        } });
        let lines = Run::new()
            .with_first_snapshot(&machines)
            .lines(40.0, API_FAILS, &machines);
        assert!(
            lines.contains(&format!("{label}: kubelet on master2 uses an expired")),
            "{lines}"
        );
    }
}

#[test]
fn a_kernel_setting_is_lost_only_if_it_was_on() {
    let with = |value: &str| json!({ "master1": { "files": { "/proc/sys/net/ipv4/ip_forward": [value] } } });
    for (before, now, is_lost) in [
        ("1", with("1"), false),
        ("1", with("0"), true),
        ("1", json!({ "master1": {} }), true),
        ("0", with("1"), false),
    ] {
        let run = Run::new().with_start().with_first_snapshot(&with(before));
        let lines = run.lines(40.0, API_FAILS, &now);
        assert_eq!(
            lines.contains("the kernel setting `ip_forward`"),
            is_lost,
            "{lines}"
        );
    }
}

#[test]
fn a_firewall_is_blamed_only_if_it_can_explain_a_call_of_the_cluster_without_answer() {
    let blamed = "because: the firewall of master2 blocks port 6443";
    let listed = "also seen: in the firewall of master2";
    for (rule, to, start) in [
        ("-P INPUT DROP", "192.0.2.2:6443", blamed),
        ("-P INPUT DROP", "192.0.2.1:6443", listed),
        ("-P INPUT DROP", "192.0.2.2:9100", listed),
        ("-A INPUT --dport 23 -j DROP", "192.0.2.2:6443", listed),
    ] {
        let machines = json!({
            "master2": { "firewall": { rule: 7 } },
            "balancer": { "calls": [{ "program": "haproxy", "to": to }] },
        });
        let lines = Run::new().lines(40.0, API_FAILS, &machines);
        assert!(lines.contains(start), "{lines}");
    }
}

#[test]
fn a_rule_that_a_boot_has_brought_is_blamed_only_if_it_has_dropped_packets() {
    let with = |firewall| json!({ "master1": { "firewall": firewall } });
    let rule = |packets| json!({ "-P FORWARD DROP": packets });
    for (before, now, is_blamed) in [
        (json!({}), rule(7), true),
        (json!({}), rule(0), false),
        (rule(1), rule(7), false),
    ] {
        let run = Run::new().with_start().with_first_snapshot(&with(before));
        let lines = run.lines(40.0, API_FAILS, &with(now));
        assert_eq!(lines.contains("a stricter firewall"), is_blamed, "{lines}");
    }
}

#[test]
fn a_unit_is_blamed_if_stopping_it_has_stopped_etcd() {
    let files = json!({ "/etc/systemd/system/containerd.service": ["KillMode=control-group"], "/manifests/etcd.yaml": ["kind: Pod"] });
    for (silence, is_blamed) in [("down", true), ("unreached", false)] {
        let mut run = Run::new().with_start();
        run.add(21.0, json!({ "kind": "fault", "machine": "master2", "verb": "stop-service", "mode": "lasting", "effects": [{ "service-stopped": "containerd" }], "begun": "1970-01-01T00:00:00Z", "proof": "" }));
        run.add(
            22.0,
            json!({ "kind": "etcd", "machine": "master2", "healthy": false, "silence": silence }),
        );
        let lines = run.lines(40.0, API_FAILS, &json!({ "master2": { "files": files } }));
        assert_eq!(
            lines.contains("KillMode=control-group"),
            is_blamed,
            "{lines}"
        );
    }
}

#[test]
fn stops_reports_a_node_that_came_back_only_after_the_revert() {
    let node = |ready| json!({ "kind": "node", "node": "master2", "ready": ready, "reason": "", "roles": [] });
    let mut run = Run::new();
    run.add(12.0, node("Unknown"));
    let mut run = run.with_start();
    run.add(25.0, node("True"));
    let stops = stops(
        &run.0,
        &History::of(&run.0),
        Moment::from_secs(5.0)..Moment::from_secs(40.0),
    );
    assert_eq!(stops[0].recovery, super::Recovery::AfterRevert);
    assert_eq!(stops[0].duration.as_secs(), 13);
}

/// A run in which the reused connection to the killed master hangs from 11 s to 40 s.
fn run_with_stall(new_connections_fail_from: u32) -> Run {
    let mut run = Run::new().with_requests(new_connections_fail_from);
    let client = json!({ "reused-api": [App::API, "master1"] });
    for at in 11..=40 {
        run.add(
            at.into(),
            json!({ "kind": "app-sample", "app": client, "ok": false, "latency-ms": 1.0 }),
        );
    }
    run.0.sort_by(|one, other| one.at.total_cmp(&other.at));
    run
}

#[test]
fn stalled_connection_is_a_weakness_only_if_new_connections_work() {
    for (new_connections_fail_from, is_reported) in [(99, true), (11, false)] {
        let run = run_with_stall(new_connections_fail_from);
        let history = History::of(&run.0);
        let findings = format!("{:?}", weaknesses(&run.0, &history, &[], history.now));
        assert_eq!(
            findings.contains("on-marked-down shutdown-sessions"),
            is_reported,
            "{findings}"
        );
    }
}

#[test]
fn stalled_connection_explains_only_its_own_violation() {
    let reused = App::ReusedApi(Box::new(App::API), MachineName("master1".to_owned()));
    for (client, is_reported) in [(reused, true), (App::API, false)] {
        let symptom = Symptom::from(SymptomKind::ApiUnavailable).with(Subject::Client(client));
        let lines = run_with_stall(99).lines(40.0, Some(symptom), &json!({}));
        assert_eq!(
            lines.contains("on-marked-down shutdown-sessions"),
            is_reported,
            "{lines}"
        );
    }
}
