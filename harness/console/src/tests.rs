//! Tests of console sessions against the fake cluster: their verdicts and the scenarios they save.

#[path = "../../engine/src/tests/fake_cluster.rs"]
#[allow(dead_code, reason = "these tests use only a part of the fake cluster")]
mod fake_cluster;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use fake_cluster::Anomaly::{ApiDown, Interrupt, WriteLost};
use fake_cluster::{Timeline, events_of};
use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::{Scenario, StepSource};
use quorate_engine::{Console, plan};
use quorate_model::Cluster;
use quorate_model::event::Verdict::{Error, Failed, Passed};
use quorate_model::history::History;
use quorate_reports::compare::baseline::Baseline;
use quorate_reports::report::Summary;
use tokio::time::{Instant, sleep_until};

use crate::frontend::Frontend;
use crate::load::load;
use crate::session::Interpreter;

/// Types each line after its delay in seconds.
#[derive(Debug, Default)]
struct ScriptedFrontend {
    lines: RefCell<VecDeque<(u64, String)>>,
    due: RefCell<Option<Instant>>,
    is_script: bool,
    output: RefCell<String>,
}

#[async_trait(?Send)]
impl Frontend for &ScriptedFrontend {
    fn open(&self, _: &Cluster) -> std::io::Result<()> {
        Ok(())
    }

    fn close(&self) {}

    fn is_interactive(&self) -> bool {
        !self.is_script
    }

    fn show(&self, _: &Cluster, _: &History) {}

    fn say(&self, text: &str) {
        self.output.borrow_mut().extend([text, "\n"]);
    }

    async fn read(&self) -> Option<String> {
        let pause = Duration::from_secs(self.lines.borrow().front()?.0);
        let due = *self.due.borrow_mut().get_or_insert(Instant::now() + pause);
        sleep_until(due).await;
        self.due.take();
        Some(self.lines.borrow_mut().pop_front()?.1)
    }

    async fn interruption(&self) {
        std::future::pending::<()>().await;
    }
}

impl ScriptedFrontend {
    fn new(lines: &[(u64, &str)]) -> Self {
        let lines = lines
            .iter()
            .map(|(pause, line)| (*pause, (*line).to_owned()));
        Self {
            lines: RefCell::new(lines.collect()),
            ..Self::default()
        }
    }

    fn run_session(&self, scenario: &Scenario, timeline: &Timeline) -> Summary {
        run(scenario, timeline, Some(&Interpreter(self)))
    }
}

fn run(scenario: &Scenario, timeline: &Timeline, console: Option<&dyn Console>) -> Summary {
    Summary::of(&events_of(scenario, timeline, console, async |engine| {
        engine.take_all().await
    }))
}

fn play(scenario: &Scenario, timeline: &Timeline) -> Summary {
    run(scenario, timeline, None)
}

fn cluster() -> Scenario {
    load(Path::new("stacked-3"), &LoadOptions::default())
        .unwrap()
        .scenario
}

/// Types `lines`, waits a minute and saves. Returns the saved scenario and the console output.
fn saved(lines: &[(u64, &str)], timeline: &Timeline) -> (Scenario, String) {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("My Test.yaml");
    let frontend =
        ScriptedFrontend::new(&[lines, &[(60, &format!("save {}", file.display()))]].concat());
    frontend.run_session(&cluster(), timeline);
    assert!(
        !frontend.output.borrow().contains("error:"),
        "{}",
        frontend.output.borrow()
    );
    let loaded = plan::load(&file, &LoadOptions::default()).unwrap();
    (loaded.scenario, frontend.output.take())
}

#[test]
fn invalid_input_is_an_error_only_in_scripts() {
    let lines = [
        "kil: master2",
        "kill master2",
        "{",
        "start: master2",
        "retry",
        "kill: master2",
    ]
    .map(|line| (1, line));
    for (is_script, verdict) in [(false, Passed), (true, Error)] {
        let summary = ScriptedFrontend {
            is_script,
            ..ScriptedFrontend::new(&lines)
        }
        .run_session(&cluster(), &[]);
        assert_eq!(summary.verdict, verdict, "{}", summary.reason);
        let faults = Vec::from_iter(summary.faults.iter().map(|fault| fault.title.as_str()));
        assert_eq!(faults, ["kill master2", "start master2"]);
        assert!(Baseline::of([&summary]).is_err());
    }
}

#[test]
fn session_fails_on_failed_check_or_lost_write() {
    let false_check = (1, "expect: { api: unreachable, within: 30s }");
    let summary = ScriptedFrontend::new(&[false_check, false_check, (1, "hold: 1s")])
        .run_session(&cluster(), &[]);
    assert_eq!((summary.verdict, summary.steps.len()), (Failed, 3));
    assert_eq!(summary.failure.unwrap().step, Some(0));

    let summary = ScriptedFrontend::new(&[(1, "hold: 20s")])
        .run_session(&cluster(), &[(5.0..900.0, WriteLost)]);
    assert_eq!(summary.verdict, Failed);
}

#[test]
fn idle_timeout_reverts_faults_only_on_existing_clusters() {
    for (is_existing, minutes) in [(true, 30), (false, 32)] {
        let mut scenario = cluster();
        scenario.scope.is_existing_cluster = is_existing;
        let summary = ScriptedFrontend::new(&[(1, "isolate: master2"), (32 * 60, "quit")])
            .run_session(&scenario, &[]);
        assert_eq!(
            (summary.faults[1].begun - summary.faults[0].begun).as_secs() / 60,
            minutes
        );
    }
}

#[test]
fn steps_after_failure_keep_failed_verdict() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a.yaml");
    let text = "name: a\ntopology: stacked-3\nsteps:\n- kill: one-master\n- expect: { node: chosen, is: not-ready, within: 20s }\n- start: chosen";
    std::fs::write(&file, text).unwrap();
    let mut scenario = plan::load(&file, &LoadOptions::default()).unwrap().scenario;
    scenario.steps_from = StepSource::FileThenConsole;
    let summary = ScriptedFrontend::new(&[
        (1, "expect: { node: chosen, is: not-ready, within: 2m }"),
        (1, "start: chosen"),
    ])
    .run_session(&scenario, &[]);
    let outcomes = Vec::from_iter(summary.steps.iter().map(|step| step.outcome.as_str()));
    assert_eq!(outcomes[3..], ["passed", "passed"], "{outcomes:?}");
    assert_eq!(
        (summary.verdict, summary.failure.unwrap().step),
        (Failed, Some(1))
    );
}

#[test]
fn saved_scenario_detects_longer_outage() {
    let (scenario, output) = saved(
        &[
            (1, "http: http://shop.test/"),
            (9, "kill: etcd-leader"),
            (400, "start: chosen"),
        ],
        &[(12.0..15.0, ApiDown)],
    );
    assert!(!output.contains("a selector picked"), "{output}");
    insta::assert_snapshot!(scenario.text);
    assert_eq!(play(&scenario, &[(2.0..5.0, ApiDown)]).verdict, Passed);
    assert_eq!(play(&scenario, &[(2.0..20.0, ApiDown)]).verdict, Failed);
}

#[test]
fn save_omits_failed_steps_and_reverts_active_faults() {
    let lines = [
        (1, "kill: master2"),
        (1, "expect: { api: unreachable, within: 30s }"),
    ];
    let (scenario, _) = saved(&lines, &[]);
    assert!(scenario.steps.iter().all(|step| step.check().is_none()));
    assert!(
        scenario
            .steps
            .last()
            .unwrap()
            .fault()
            .unwrap()
            .verb
            .reverts()
    );
    assert_eq!(play(&scenario, &[]).verdict, Passed, "{}", scenario.text);
}

#[test]
fn save_warns_if_a_step_names_a_selected_machine() {
    let lines = [
        (1, "kill: etcd-leader"),
        (1, "expect: { node: master1, is: not-ready, within: 2m }"),
    ];
    let (_, output) = saved(&lines, &[]);
    assert!(output.contains("a selector picked"), "{output}");
}

#[test]
fn failed_check_outranks_interrupt_and_known_failure() {
    let known =
        "{ expect: { api: unreachable, within: 30s }, known-failure: 'https://example.com/1' }";
    let summary = ScriptedFrontend::new(&[(1, known), (600, "quit")])
        .run_session(&cluster(), &[(99.0..999.0, Interrupt)]);
    assert_eq!((summary.verdict, summary.known_failure), (Failed, None));
}

#[test]
fn why_diagnoses_current_state() {
    for (fault, answer) in [
        ("hold: 1s", "no cause found"),
        ("kill: [master1, master2]", "etcd has lost quorum"),
    ] {
        let frontend = ScriptedFrontend::new(&[(1, fault), (10, "why")]);
        frontend.run_session(&cluster(), &[]);
        assert!(
            frontend.output.borrow().contains(answer),
            "{}",
            frontend.output.borrow()
        );
    }
}
