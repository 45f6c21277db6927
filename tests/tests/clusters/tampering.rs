//! Changes a cluster behind Quorate's back, and checks that the verdict reflects the interference.

use quorate_model::event::{EventKind, Verdict};
use quorate_scenarios::{Bench, Running, fixture, host};

crate::case::cases! {
    Ci, ThreeMasters: externally_killed_machine_is_an_error;
    Lifecycle, DedicatedLarge: failed_injection_is_an_error_and_early_ends_are_recorded;
    Lifecycle, DedicatedLarge: wipe_is_refused_while_another_member_is_down;
    Verdicts, ThreeMasters: kill_service_ignores_unrelated_etcd_process;
}

/// Runs a command on a machine and returns its output.
fn exec(run: &mut Running<'_>, machine: &str, command: &[&str]) -> String {
    let container = format!("{}-{machine}", run.label());
    host::output(
        "docker",
        &[["exec", &container].as_slice(), command].concat(),
    )
}

fn externally_killed_machine_is_an_error(bench: Bench) {
    let mut run = bench.start(&fixture("hold.yaml"), &[]);
    run.wait_for_start("hold for");
    host::output("docker", &["kill", &format!("{}-master2", run.label())]);
    let run = run.finish();
    let reason = [
        "master2 is stopped, but no step caused this",
        "the host may have run out of memory",
    ];
    run.assert(Verdict::Error)
        .assert_reason(&reason)
        .assert_clean(&bench);
}

fn failed_injection_is_an_error_and_early_ends_are_recorded(bench: Bench) {
    let mut run = bench.start(&fixture("faults-that-do-not-last.yaml"), &[]);
    run.wait_for_start("hold for");
    let flush = "flush chain netdev quorate-partition incoming";
    exec(&mut run, "master1", &["nft", flush]);
    let leftover = "add table netdev quorate-partition";
    exec(&mut run, "master2", &["nft", leftover]);
    let run = run.finish();
    run.assert(Verdict::Error)
        .assert_reason(&["partition master2", "an earlier partition"])
        .assert_clean(&bench);
    for master in ["master1", "master3"] {
        let reported = run.events.iter().any(|event| {
            matches!(&event.kind, EventKind::Fault { machine, proof, .. }
                if machine == master && proof.contains("the fault ended early"))
        });
        assert!(
            reported,
            "no event says that the fault of {master} ended early{}",
            run.details()
        );
    }
}

fn wipe_is_refused_while_another_member_is_down(bench: Bench) {
    let run = bench.run(&fixture("wipe-with-a-dead-member.yaml"), &[]);
    run.assert(Verdict::Error)
        .assert_reason(&["refusing `wipe`", "not healthy on master3"])
        .assert_clean(&bench);
    assert!(
        !run.events
            .iter()
            .any(|event| matches!(event.kind, EventKind::Fault { .. })),
        "{}",
        run.details()
    );
}

fn kill_service_ignores_unrelated_etcd_process(bench: Bench) {
    bench
        .run(&fixture("wrong-etcd-killed.yaml"), &[])
        .assert(Verdict::Passed)
        .assert_clean(&bench);
}
