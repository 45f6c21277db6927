//! Tests the cases in which a run must not reuse the previous run's cluster.

use quorate_model::event::{Event, EventKind, Verdict};
use quorate_scenarios::{Bench, fixture, host};

crate::case::cases! {
    Lifecycle, DedicatedSmall: cluster_with_moved_pod_is_replaced;
    Lifecycle, DedicatedSmall: unhealthy_cluster_is_replaced;
}

fn has_span(events: &[Event], wanted: &str) -> bool {
    events
        .iter()
        .any(|event| matches!(&event.kind, EventKind::SpanStarted { title, .. } if title == wanted))
}

fn cluster_with_moved_pod_is_replaced(bench: Bench) {
    let file = fixture("evidence/drain-moves-the-pod.yaml");
    let first = bench.run(&file, &[file.to_str().unwrap()]);
    let second = first.other_run(&bench.runs()[1]);
    for run in [&first, &second] {
        run.assert(Verdict::Failed).assert_clean(&bench);
    }
    assert!(has_span(&second.events, "start the machines"));
}

fn unhealthy_cluster_is_replaced(bench: Bench) {
    let file = fixture("no-write-is-lost.yaml");
    let mut run = bench.start(&file, &[file.to_str().unwrap()]);
    run.wait_for_start("collect logs");
    let balancer = format!("{}-balancer", run.label());
    host::output(
        "docker",
        &["exec", &balancer, "systemctl", "stop", "haproxy"],
    );
    let first = run.finish();
    let second = first.other_run(&bench.runs()[1]);
    for run in [&first, &second] {
        run.assert(Verdict::Passed).assert_clean(&bench);
    }
    let second = second.events;
    assert!(has_span(&second, "reuse the cluster") && has_span(&second, "start the machines"));
    let explains = |event: &Event| matches!(&event.kind, EventKind::Notice { message } if message.contains("the old one is unhealthy"));
    assert!(
        second.iter().any(explains),
        "no event explains why the cluster was replaced"
    );
}
