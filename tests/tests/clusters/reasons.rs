//! Short scenarios that must not pass, each for its own reason. They share one cluster, which takes longer
//! to build than any of them takes to run.

use quorate_model::event::Verdict::{self, Broken, Failed};
use quorate_scenarios::{Bench, fixture, host, label};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

/// Fixtures with their verdicts, and parts of their reasons.
const CASES: [(&str, Verdict, &[&str]); 7] = [
    (
        "leader-in-spite-of-all",
        Failed,
        &["step 1", "the etcd member on master1 leads"],
    ),
    (
        "no-such-process",
        Broken,
        &["step 1", "no calico-node process is running here"],
    ),
    (
        "procedure-fails",
        Failed,
        &["step 5 (line 15, ", "there is no member master9"],
    ),
    (
        "fault-ends-too-early",
        Broken,
        &["step 2", "the fault did not last: unit haproxy is active"],
    ),
    (
        "balancer-stopped",
        Failed,
        &[
            "step 3",
            "the API does not answer through the balancer",
            "efused",
        ],
    ),
    (
        "watch-cut-for-long",
        Failed,
        &[
            "the watch through the balancer delivered nothing for",
            "(limit 5s)",
        ],
    ),
    // Last, because it deletes a program.
    (
        "evidence/past-the-faults",
        Broken,
        &["step 10", "nobody could tell", "nsenter"],
    ),
];

#[test]
fn each_run_that_does_not_pass_names_its_reason() {
    let bench = Bench::new(QUORATE);
    bench.up("single".as_ref());
    a_lost_write_fails_the_run(&bench);
    commands_report_what_they_restart_and_must_fail_if_they_say_so(&bench);
    for (name, verdict, reason) in CASES {
        let run = bench.run(&fixture(&format!("{name}.yaml")), &[]);
        run.assert(verdict).assert_reason(reason);
    }
    bench.down();
}

fn a_lost_write_fails_the_run(bench: &Bench) {
    let mut run = bench.start(&fixture("no-write-is-lost.yaml"), &[]);
    run.wait_for_start("hold for");
    let master = format!("{}-master1", label(&bench.runs()[0]));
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

fn commands_report_what_they_restart_and_must_fail_if_they_say_so(bench: &Bench) {
    let run = bench.run(&fixture("error-expected.yaml"), &[]);
    run.assert(Failed)
        .assert_reason(&["step 3", "exit 0 succeeded, but it must fail"]);
    assert_eq!(run.restarts(1), [""; 0]);
    assert_eq!(run.restarts(2), ["kubelet on master1"]);
}
