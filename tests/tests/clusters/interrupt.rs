//! Tests cleanup after SIGINT, SIGTERM and SIGKILL in each phase of a run.

use std::time::Duration;

use quorate_model::State;
use quorate_model::event::{EventKind, Verdict};
use quorate_model::history::log::read as read_log;
use quorate_reports::report::Summary;
use quorate_scenarios::host::Foreign;
use quorate_scenarios::{Bench, Running, fixture, host};
use rustix::process::Signal;

crate::case::cases! {
    Ci, OneMaster: sigint_aborts_step_immediately;
    Quick, DedicatedSmall: sigint_during_machine_startup_cleans_up;
    Ci, DedicatedSmall: sigterm_during_kubeadm_cleans_up;
    Lifecycle, DedicatedSmall: sigint_during_machine_restart_records_state_and_logs;
    Quick, DedicatedSmall: clean_removes_only_resources_of_killed_run;
}

/// A multiplexed SSH connection takes about a minute to detect that its machine is gone.
const SSH_TIMEOUT: Duration = Duration::from_secs(75);

/// Starts a run, waits until `reach_phase` returns, and sends the signal.
fn assert_interrupted(bench: Bench, signal: Signal, reach_phase: impl FnOnce(&mut Running<'_>)) {
    let mut run = bench.start(&fixture("hold-single.yaml"), &[]);
    reach_phase(&mut run);
    run.signal(signal);
    let run = run.finish();
    run.assert(Verdict::Interrupted)
        .assert_reason(&["the run was interrupted"])
        .assert_clean(&bench);
    assert!(
        run.directory().join("vagrant/Vagrantfile").is_file(),
        "the artifacts are missing{}",
        run.details()
    );
}

fn wait_for_first_machine(run: &mut Running<'_>) {
    run.wait_for_start("start the machines");
    let label = run.label();
    run.wait_for("a machine was created", || {
        (!host::containers(&label).is_empty()).then_some(())
    });
}

fn sigint_during_machine_startup_cleans_up(bench: Bench) {
    assert_interrupted(bench, Signal::INT, wait_for_first_machine);
}

fn sigterm_during_kubeadm_cleans_up(bench: Bench) {
    assert_interrupted(bench, Signal::TERM, |run| {
        run.wait_for_start("initialize the cluster");
    });
}

fn sigint_aborts_step_immediately(bench: Bench) {
    let mut run = bench.start(&fixture("hold-single.yaml"), &[]);
    run.wait_for_start("hold for");
    run.signal(Signal::INT);
    run.finish()
        .assert(Verdict::Interrupted)
        .assert_clean(&bench);
}

fn sigint_during_machine_restart_records_state_and_logs(bench: Bench) {
    let mut run = bench.start(&fixture("started-again.yaml"), &[]);
    run.wait_for_start("start master1");
    let name = format!("{}-master1", run.label());
    let running = || {
        host::output(
            "docker",
            &["inspect", "--format", "{{.State.Running}}", &name],
        )
        .trim()
            == "true"
    };
    run.wait_for("the container of master1 was running", || {
        running().then_some(())
    });
    run.signal(Signal::INT);
    let run = run.finish();
    run.assert(Verdict::Interrupted)
        .assert_reason(&["the run was interrupted"])
        .assert_clean(&bench);

    let log = read_log(&run.directory().join("events.jsonl")).unwrap();
    let last_state = log.events.iter().rev().find_map(|event| match &event.kind {
        EventKind::Machine { machine, state, .. } if machine == "master1" => Some(*state),
        _ => None,
    });
    assert_eq!(last_state, Some(State::Running), "{}", run.details());
    assert_eq!(
        Summary::of(&log.events).caveats,
        Vec::<String>::new(),
        "the fault was reverted, so there must be no caveats{}",
        run.details()
    );
    assert!(
        run.directory()
            .join("machines/master1/journal.txt")
            .is_file(),
        "the journal is missing{}",
        run.details()
    );
    // Unanswered requests must count as failed.
    let api = Summary::of(&log.events).api.unwrap();
    assert!(
        api.failed > 0 && api.longest_outage.as_secs() >= 1,
        "{api:?}{}",
        run.details()
    );
}

fn clean_removes_only_resources_of_killed_run(bench: Bench) {
    // This run stays in progress: the fixture hangs after the first machine.
    let path = host::path_with_script(bench.directory(), "vagrant", "vagrant-stands-still.sh");
    let env = [
        ("PATH".into(), path),
        (
            "QUORATE_TEST_VAGRANT".into(),
            host::which("vagrant").into_os_string(),
        ),
    ];
    let file = fixture("hold-single.yaml");
    let mut alive = bench.start_with(&file, &[], &env);
    wait_for_first_machine(&mut alive);

    let mut killed = bench.start(&file, &[]);
    killed.wait_for_start("initialize the cluster");
    let label = killed.label();
    let directory = killed.directory();
    killed.signal(Signal::KILL);
    let killed = killed.finish();
    assert_eq!(
        killed.killed_by(),
        Some(Signal::KILL.as_raw()),
        "{}",
        killed.details()
    );

    let vagrantfile = std::fs::read_to_string(directory.join("vagrant/Vagrantfile")).unwrap();
    let image = vagrantfile
        .lines()
        .find_map(|line| line.trim().strip_prefix("p.image = '")?.strip_suffix('\''));
    let foreign = Foreign::container(image.unwrap());

    let listed = bench.ls();
    let id = directory.file_name().unwrap().to_string_lossy();
    let (line, resources) = listed
        .split_once(id.as_ref())
        .unwrap()
        .1
        .split_once('\n')
        .unwrap();
    assert!(line.contains("orphaned"), "{listed}");
    for machine in ["balancer", "master1"] {
        assert!(
            resources.contains(&format!("container {label}-{machine}")),
            "{machine} is not listed:\n{listed}"
        );
    }
    assert!(resources.contains(&format!("network {label}")), "{listed}");
    assert_eq!(listed.matches("alive").count(), 1, "{listed}");

    let cleaned = bench.quorate(&["clean"]);
    assert!(cleaned.status.success(), "{cleaned:?}");
    assert_eq!(host::containers_and_networks(&label), Vec::<String>::new());
    assert!(
        foreign.exists(),
        "`clean` removed a container that Quorate does not own"
    );
    assert_eq!(
        host::containers(&alive.label()).len(),
        1,
        "`clean` removed a machine of an active run"
    );
    assert!(
        directory.join("events.jsonl").is_file(),
        "`clean` removed the artifacts"
    );

    alive.signal(Signal::INT);
    let alive = alive.finish();
    alive.assert(Verdict::Interrupted);
    bench.wait_for_processes(SSH_TIMEOUT);
    alive.assert_clean(&bench);
}
