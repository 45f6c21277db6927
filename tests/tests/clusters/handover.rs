//! Tests that runs can reuse the cluster of an earlier run.

use quorate_model::event::{Event, EventKind, Verdict};
use quorate_scenarios::{Bench, Running, fixture};

const QUORATE: &str = env!("CARGO_BIN_EXE_quorate-under-test");

/// Runs a scenario twice with one command, and returns the events of the second run. `disturb` acts
/// on the first run.
fn run_twice(disturb: impl FnOnce(&mut Running<'_>)) -> Vec<Event> {
    let bench = Bench::new(QUORATE);
    let file = fixture("no-write-is-lost.yaml");
    let mut run = bench.start(&file, &[file.to_str().unwrap(), "--provider", "docker"]);
    disturb(&mut run);
    let first = run.finish();
    first.assert(Verdict::Passed).assert_clean(&bench);
    let folders = bench.runs();
    assert_eq!(folders.len(), 2, "{}", first.details());
    let second = first.other_run(&folders[1]);
    second.assert(Verdict::Passed).assert_clean(&bench);
    second.events
}

fn has_span(events: &[Event], wanted: &str) -> bool {
    events
        .iter()
        .any(|event| matches!(&event.what, EventKind::SpanStarted { title, .. } if title == wanted))
}

/// Only `--profile full` runs these tests.
mod full {
    use quorate_scenarios::host;

    use super::*;

    #[test]
    fn a_cluster_on_which_a_pod_has_moved_is_replaced() {
        let bench = Bench::new(QUORATE);
        let file = fixture("evidence/drain-moves-the-pod.yaml");
        let first = bench.run(&file, &[file.to_str().unwrap(), "--provider", "docker"]);
        let second = first.other_run(&bench.runs()[1]);
        for run in [&first, &second] {
            run.assert(Verdict::Failed).assert_clean(&bench);
        }
        assert!(has_span(&second.events, "start the machines"));
    }

    #[test]
    fn the_next_scenario_reuses_a_healthy_cluster() {
        let second = run_twice(|_| {});
        assert!(has_span(&second, "reuse the cluster") && !has_span(&second, "start the machines"));
    }

    #[test]
    fn an_unhealthy_cluster_is_replaced() {
        let second = run_twice(|run| {
            run.wait_for_start("collect logs");
            host::output(
                "docker",
                &[
                    "exec",
                    &format!("{}-balancer", run.label()),
                    "systemctl",
                    "stop",
                    "haproxy",
                ],
            );
        });
        assert!(has_span(&second, "reuse the cluster") && has_span(&second, "start the machines"));
        let explains = |event: &Event| matches!(&event.what, EventKind::Notice { message } if message.contains("the old one is unhealthy"));
        assert!(
            second.iter().any(explains),
            "no event explains why the cluster was replaced"
        );
    }
}
