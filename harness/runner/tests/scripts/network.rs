//! Tests the network fault scripts with real packets. Each test runs a function in `network.sh`,
//! which requires `nft`, `ping` and user namespaces.

use duct::cmd;

#[track_caller]
fn run(test: &str) {
    let output = cmd!(
        "unshare",
        "--map-root-user",
        "--net",
        "--mount",
        "bash",
        "tests/scripts/network.sh",
        "../steps/src/fault",
        test
    )
    .dir(env!("CARGO_MANIFEST_DIR"))
    .stdin_null()
    .stderr_to_stdout()
    .stdout_capture()
    .unchecked()
    .run()
    .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{printed}");
}

#[test]
fn partition_drops_all_packets_of_a_peer_despite_a_firewall() {
    run("partition");
}

#[test]
fn partition_drops_one_direction_and_copies_multicast_to_bystanders() {
    run("one_way_partition");
}

#[test]
fn partition_recognizes_a_peer_that_starts_later() {
    run("peer_that_starts_later");
}

#[test]
fn block_drops_only_its_ports_and_direction() {
    run("block");
}

#[test]
fn faults_cover_ipv6_and_tunnels() {
    run("ipv6_and_tunnels");
}

#[test]
fn restore_reports_rules_that_were_changed_or_unused() {
    run("changed_rules");
}

#[test]
fn faults_and_restore_fail_without_nft() {
    run("broken_nft");
}

#[test]
fn lost_egress_firewall_is_reported_and_restored() {
    run("lost_firewall");
}

#[test]
fn block_and_isolate_act_on_one_pod() {
    run("faults_in_a_pod");
}
