//! Short scenarios, each with its own reason for its verdict.

use quorate_model::event::Verdict::{Error, Failed};
use quorate_scenarios::{Bench, fixture, host};

crate::case::cases! {
    Ci, OneMaster: a_container_that_crashes_without_a_fault_is_named;
    Verdicts, OneMaster: a_process_that_does_not_exist_cannot_be_killed;
    Ci, OneMaster: a_command_that_fails_is_quoted;
    Quick, OneMaster: a_fault_that_ends_too_early_breaks_the_run;
    Ci, OneMaster: a_watch_that_is_cut_for_too_long_fails_the_run;
    Quick, OneMaster: a_lost_write_fails_the_run;
    Ci, OneMaster: commands_report_what_they_restart_and_must_fail_if_they_say_so;
}

fn a_container_that_crashes_without_a_fault_is_named(bench: Bench) {
    bench
        .run(&fixture("container-crashes.yaml"), &[])
        .assert(Failed)
        .assert_reason(&["on master1 exited with 137"]);
}

fn a_process_that_does_not_exist_cannot_be_killed(bench: Bench) {
    bench
        .run(&fixture("no-such-process.yaml"), &[])
        .assert(Error)
        .assert_reason(&[
            "step 1",
            "no calico-node process is running on this machine",
        ]);
}

fn a_command_that_fails_is_quoted(bench: Bench) {
    bench
        .run(&fixture("procedure-fails.yaml"), &[])
        .assert(Failed)
        .assert_reason(&["step 5 (line 15, ", "there is no member master9"]);
}

fn a_fault_that_ends_too_early_breaks_the_run(bench: Bench) {
    bench
        .run(&fixture("fault-ends-too-early.yaml"), &[])
        .assert(Error)
        .assert_reason(&["step 4", "the fault ended early: unit haproxy is active"]);
}

fn a_watch_that_is_cut_for_too_long_fails_the_run(bench: Bench) {
    bench
        .run(&fixture("watch-cut-for-long.yaml"), &[])
        .assert(Failed)
        .assert_reason(&[
            "the watch through the load balancer delivered nothing for",
            "(threshold 5s)",
        ]);
}

fn a_lost_write_fails_the_run(bench: Bench) {
    let mut run = bench.start(&fixture("no-write-is-lost.yaml"), &[]);
    run.wait_for_start("hold for");
    let master = format!("{}-master1", run.label());
    let script = std::fs::read_to_string(fixture("lose-a-write.sh")).unwrap();
    let key = "/registry/configmaps/quorate-writes/w-1";
    let deleted = host::output(
        "docker",
        &["exec", &master, "bash", "-c", &script, "bash", key],
    );
    assert_eq!(deleted.trim(), "1");
    run.finish()
        .assert(Failed)
        .assert_reason(&["1 lost of ", "(write 1)"]);
}

fn commands_report_what_they_restart_and_must_fail_if_they_say_so(bench: Bench) {
    let run = bench.run(&fixture("error-expected.yaml"), &[]);
    run.assert(Failed)
        .assert_reason(&["step 3", "exit 0 succeeded, but was expected to fail"]);
    assert_eq!(run.restarts(1), [""; 0]);
    assert_eq!(run.restarts(2), ["kubelet on master1"]);
}
