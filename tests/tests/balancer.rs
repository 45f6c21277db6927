//! Other balancers than the default one: an HAProxy configuration that was written for another
//! cluster, and kube-vip.

#![allow(clippy::unwrap_used)]

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

use quorate_model::event::Verdict;
use quorate_scenarios::{Bench, fixture, workspace};

#[test]
fn a_configuration_for_another_cluster_works_unchanged() {
    let bench = Bench::new(QUORATE);
    let run = bench.run(
        &fixture("haproxy-of-another-cluster.yaml"),
        &["--provider", "docker"],
    );
    run.assert(Verdict::Passed).assert_clean(&bench);
    let behavior = "haproxy-of-another-cluster.cfg: balance leastconn";
    assert!(
        run.output.contains(behavior),
        "the run does not say what the file does{}",
        run.details()
    );
}

#[test]
#[ignore = "needs the kube-vip program: set QUORATE_TEST_KUBE_VIP to its absolute path"]
fn kube_vip_is_recognized_and_keeps_the_address_at_a_stopped_api_server_until_its_lease_ends() {
    let bench = Bench::new(QUORATE);
    let program = std::env::var("QUORATE_TEST_KUBE_VIP").unwrap();
    let shipped =
        std::fs::read_to_string(workspace().join("scenarios/balancers-on-masters.yaml")).unwrap();
    let [scenario, cluster] =
        ["scenario.yaml", "cluster.yaml"].map(|name| bench.folder().join(name));
    let topology = format!(
        "{{ extends: stacked-3-vip-on-masters, load-balancer: {{ kube-vip: {program} }} }}"
    );
    std::fs::write(
        &scenario,
        shipped.replace("stacked-3-vip-on-masters", &topology),
    )
    .unwrap();
    let built = bench.run(&scenario, &["--provider", "docker", "--keep"]);
    built.assert(Verdict::Passed);

    let vagrant = built.folder().join("vagrant");
    bench.quorate(&[
        "attach",
        vagrant.to_str().unwrap(),
        "--output",
        cluster.to_str().unwrap(),
    ]);
    let found = std::fs::read_to_string(&cluster).unwrap();
    assert!(
        found.contains("# A virtual address, which kube-vip moves"),
        "{found}"
    );

    std::fs::write(
        &cluster,
        found.replace("may-be-broken: false", "may-be-broken: true"),
    )
    .unwrap();
    std::fs::write(
        &scenario,
        shipped.replace("outage-below: 25s", "outage-below: 8s"),
    )
    .unwrap();
    let strict = bench.run_on(&scenario, &cluster).finish();
    strict
        .assert(Verdict::Failed)
        .assert_reason(&["(limit 8s)"])
        .assert_cause("stop-service kube-apiserver");
    assert!(bench.quorate(&["clean", "--kept"]).status.success());
}
