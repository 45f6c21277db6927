//! Tests the page of all words: each line of Rust there compiles, and equals the YAML beside it.

use std::time::Duration;

use quorate_model::Certificate;
use serde_json::{Value as Json, json};

use super::tests::{Written, assert_valid};
use super::*;
use crate::{check, fault};

macro_rules! with_code {
    ($($value:expr,)*) => {
        [$((stringify!($value), $value.sample())),*]
    };
}

/// The YAML and the Rust of each row.
fn rows() -> Vec<(Json, String)> {
    let page = std::fs::read_to_string("../../docs/reference/words.md").unwrap();
    let rows = page.lines().filter(|line| line.starts_with("| `"));
    rows.map(|row| {
        let parts: Vec<&str> = row.split('`').collect();
        (
            serde_saphyr::from_str(parts[1]).unwrap(),
            parts[3].replace(' ', ""),
        )
    })
    .collect()
}

#[test]
fn the_page_has_every_fault_and_check() {
    let rows = rows();
    let checks = check::registry::INVARIANT
        .tables
        .iter()
        .map(|it| it.fields[0].name);
    for key in fault::KEYS.iter().map(|it| it.name()).chain(checks) {
        assert!(
            rows.iter().any(|(yaml, _)| yaml.get(key).is_some()),
            "add `{key}` to words.md"
        );
    }
}

#[test]
fn the_rust_on_the_page_equals_its_yaml() {
    let secs = Duration::from_secs;
    let values = with_code![
        Fault::kill("master2"),
        Fault::stop("master2"),
        Fault::pause("master2"),
        Fault::stop_service("etcd", "master2"),
        Fault::drain("worker1"),
        Fault::isolate("master2"),
        Fault::change_address("master2"),
        Fault::partition("master1", Peers::OtherMasters),
        Fault::block("master2", [2380]),
        Fault::slow("master2", Slowdown::rate(Bandwidth::mbit(1))),
        Fault::pause(Pods::with("app=db")),
        Fault::partition(Pods::with("role=primary"), Peers::pods("app=db")),
        Fault::fill_disk("master2"),
        Fault::fill_volumes("app=db", "worker1"),
        Fault::slow_disk("master2", Size::mib(1)),
        Fault::stress_memory("master2", Size::mib(100)),
        Fault::fill_etcd("master2"),
        Fault::wipe("master2"),
        Fault::expire(Certificate::Apiserver, "master2"),
        Fault::skew_clock_forward("master2", secs(300)),
        Fault::custom("x", "master2", "touch x", "test -e x", "rm x"),
        Fault::restore("master2"),
        Fault::restore_only("master2", "pause"),
        Fault::start("master2"),
        Fault::reboot("master2"),
        Fault::crash("master2"),
        Fault::kill_service("etcd", "master2"),
        Fault::restart_service("kubelet", "master2"),
        Fault::kill_process("kube-proxy", "master2"),
        Fault::delete_pod("app=db"),
        Fault::kill_pod("app=db"),
        Procedure::command("make").on("master1").within(secs(120)),
        Procedure::upgrade("master1"),
        Check::nodes_ready(),
        Check::node_not_ready("master2"),
        Check::etcd_healthy(),
        Check::daemonset_on_every_node("sh-cgi"),
        Check::deployment_ready("web", 4),
        Check::statefulset_ready("db", 2),
        Check::object("deployment/web", "condition=Available"),
        Check::lease_moved("kube-scheduler"),
        Check::pods_connected("sh-cgi"),
        Check::cluster_working(),
        Check::controllers_working(),
        Check::dns_resolves(),
        Check::certificates_valid(),
        Check::virtual_address_held(),
        Check::command("test -e ready"),
        !Check::etcd_healthy(),
        Check::api_reachable(),
        Check::api_reachable_on("master2"),
        Requests::http("http://web.default.svc/")
            .from(Target::Workers)
            .reachable(),
        Requests::tcp("master1:30080").unreachable(),
        Writes::to("db").from("worker1").stopped(),
        Requests::api().reused_connection().outage_below(secs(60)),
        Requests::http("http://master1:30080/")
            .header("Host", "shop")
            .error_share_below(Share::percent(5)),
        Requests::lookup("web.default.svc")
            .from("worker1")
            .rate(Rate::per_second(10))
            .latency_p99_below(secs(1)),
        Writes::to_api().none_lost(),
        Writes::to("db").refused_absent(),
        Writes::to("db").one_primary(),
        Writes::to("db").staleness_below(secs(5)),
        Watch::none_missed(),
        Containers::none_crashed(),
    ];
    assert_eq!(rows().len(), values.len());
    for (row, (code, value)) in rows().into_iter().zip(values) {
        assert_eq!(row, (json!(value), code.replace(char::is_whitespace, "")));
        assert_valid(&value);
    }
}
