//! Tests for the syntax and the verdicts of journeys, and for the ways in which clients name a site.

use quorate_model::event::Verdict::Passed;
use quorate_model::{ErrorKind, SymptomKind};

use super::fake_cluster::Anomaly::AppDown;
use super::{assert_verdict, problems, scenario};

const LOGIN: &str = "name: login, run: hurl login.hurl, url: 'http://master1/'";

#[test]
fn journey_is_measured_like_any_other_client() {
    let text = format!(
        "always: [{{ journey: {{ {LOGIN}, outage-below: 15s }} }}]
steps: [{{ hold: 60s }}, {{ expect: {{ journey: login, within: 30s }} }}]"
    );
    let summary = assert_verdict(&text, &[(20.0..30.0, AppDown)], Passed, "");
    let journey = summary.apps.iter().find(|app| app.id == "journey:login");
    assert_eq!(
        journey
            .unwrap()
            .requests
            .longest_outage
            .as_secs_f64()
            .round(),
        10.0
    );

    let failed = SymptomKind::RequestsFailed;
    let error = "last error: connection refused";
    assert_verdict(&text, &[(20.0..40.0, AppDown)], failed, error);
    let broken = ErrorKind::ClientNeverWorked;
    assert_verdict(
        &text,
        &[(-1.0..f64::MAX, AppDown)],
        broken,
        "the journey login",
    );
}

#[test]
fn name_refers_to_the_definition_wherever_that_is() {
    let text = format!(
        "always: [{{ journey: {{ name: login, error-rate-below: 5% }} }}]
steps:
  - expect: {{ not: {{ journey: login }}, within: 30s }}
  - expect: {{ journey: {{ {LOGIN}, from: worker1, rate: 2 }}, within: 30s }}"
    );
    let scenario = scenario(&text).unwrap();
    let ids = Vec::from_iter(scenario.required_clients().iter().map(|it| it.metric_id()));
    assert_eq!(ids, ["journey:login+rate=2@worker1"]);
}

#[test]
fn clients_accept_the_virtual_ip_and_the_clusters_network() {
    let text = "topology: stacked-3-vip
clients:
  a: { command: cat, address: 'virtual-ip:80' }
  b: { command: cat, address: '172.27.11.200:80' }
always: [{ http: { url: 'http://virtual-ip/', outage-below: 5s } }]
steps: [{ hold: 1s }]";
    scenario(text).unwrap();
}

#[test]
fn mistakes_are_explained() {
    let always = [
        "journey: logn",
        "journey: { name: other, ingress: shop }",
        "journey: { name: other, run: ls }",
        "journey: { name: login, rate: 2, outage-below: 5s }",
        "journey: { name: login, outage-below: 1s }",
        "journey: { name: other, run: ls, ingress: shop, timeout: 1m }",
        "journey: { name: other, run: ls, ingress: shop, env: { PIN: 1234 } }",
        "journey: { name: other, run: ls, ingress: shop, env: { URL: { secret: a } } }",
        "http: { ingress: shop, method: post }",
        "http: { ingress: shop, method: HEAD, contains: Welcome }",
    ];
    let always = always.map(|it| format!("always: [{{ journey: {{ {LOGIN} }} }}, {{ {it} }}]"));
    let clients = [
        "command: cat, ingress: shop, from: workers",
        "command: cat, ingress: shop, address: 'master1:80'",
        "command: cat, address: '192.0.2.1:80'",
        "postgres: { secret: missing }",
    ];
    let clients = clients.map(|it| format!("clients: {{ db: {{ {it} }} }}"));
    let no_address = ["topology: stacked-3\nalways: [{ http: 'http://virtual-ip/' }]".to_owned()];
    let messages = always
        .iter()
        .chain(&clients)
        .chain(&no_address)
        .map(|keys| {
            let text = format!("{keys}\nsteps: [{{ hold: 1s }}]");
            format!("{}\n{}", keys.replace(LOGIN, "…"), problems(&text))
        });
    insta::assert_snapshot!(Vec::from_iter(messages).join("\n"));
}
