//! Verdict tests for Rust tests, which submit their steps to the `StepServer` one at a time.

use std::panic::Location;
use std::time::Duration;

use futures::future::join;
use quorate_builder::topology::LoadOptions;
use quorate_model::event::Verdict::{Failed, Interrupted, Passed};
use quorate_model::{ErrorKind, SymptomKind};
use quorate_reports::report::Summary;
use quorate_steps::constructors::{Check, Fault, Pods, Procedure, Requests, Target};
use quorate_syntax::Rendering;
use tokio::sync::{mpsc, oneshot, watch};

use super::failed_step;
use super::fake_cluster::Anomaly::{ApiDown, Interrupt, NotReady, Stall};
use super::fake_cluster::{Timeline, events_of};
use crate::scenario::{Fragment, TestDeclaration};
use crate::{CustomStep, Line, PassedStep, StepServer, TestRequest};

const MINUTE: Duration = Duration::from_secs(60);

/// The test's end of the request channel, which the `quorate` library normally holds.
struct Code(mpsc::UnboundedSender<TestRequest>);

impl Code {
    async fn ask(
        &self,
        request: impl FnOnce(oneshot::Sender<PassedStep>) -> TestRequest,
    ) -> Option<PassedStep> {
        let (reply, taken) = oneshot::channel();
        self.0.send(request(reply)).ok()?;
        taken.await.ok()
    }

    async fn take(&self, step: Fragment) -> Option<PassedStep> {
        self.ask(|reply| TestRequest::Take { step, reply }).await
    }

    async fn revert(&self, fault: &PassedStep) -> Option<PassedStep> {
        let at = Location::caller();
        self.ask(|reply| TestRequest::Revert {
            of: fault.index,
            at,
            reply,
        })
        .await
    }

    /// Runs a custom step with a one-minute timeout. After `time`, the step ends with `result`, or
    /// is dropped if `result` is `None`.
    async fn custom(
        &self,
        time: Duration,
        result: Option<Result<(), String>>,
    ) -> Option<PassedStep> {
        let (end, ended) = oneshot::channel();
        let (report, progress) = watch::channel(String::new());
        report.send_replace("no widget yet".to_owned());
        let step = CustomStep {
            title: "a widget".to_owned(),
            within: MINUTE,
            at: line(7),
            known_failure: None,
            progress,
            ended,
        };
        let work = async {
            tokio::time::sleep(time).await;
            result.map(|result| end.send(result))
        };
        join(self.ask(|reply| TestRequest::Custom { step, reply }), work)
            .await
            .0
    }
}

fn line(number: u32) -> Line {
    Line {
        file: file!().to_owned(),
        number,
    }
}

fn declaration() -> TestDeclaration {
    TestDeclaration {
        accepted: Vec::new(),
        topology: Fragment::here("stacked-3"),
        always: vec![Fragment::here(Requests::api().outage_below(MINUTE / 4))],
        workload: Vec::new(),
        images: Vec::new(),
        clients: Vec::new(),
        journeys: Vec::new(),
        announced: Vec::new(),
        finally: Vec::new(),
        load: None,
    }
}

/// Runs `code`, sends `Pass` regardless of what happened, and asserts the verdict.
#[track_caller]
fn assert_verdict<T>(
    code: impl AsyncFnOnce(&Code) -> T,
    timeline: &Timeline,
    expected: impl Into<super::Expected>,
    detail: &str,
) -> Summary {
    let scenario = declaration()
        .load("rust", &LoadOptions::default())
        .unwrap()
        .scenario;
    let events = events_of(&scenario, timeline, async |engine| {
        let (requests, received) = mpsc::unbounded_channel();
        let test = async {
            let test = Code(requests);
            code(&test).await;
            let _ = test.0.send(TestRequest::Pass);
        };
        let server = StepServer::new(engine);
        join(server.serve(received), test).await.0
    });
    let summary = Summary::of(&events);
    expected.into().assert(&summary, detail);
    summary
}

#[test]
fn step_supports_known_failure() {
    for (check, verdict, effective_verdict) in [
        (Check::node_not_ready("master1"), Failed, Passed),
        (Check::node_ready("master1"), Passed, Failed),
    ] {
        let step = Fragment::expect(check, MINUTE).known_failure("https://example.com/1");
        let summary = assert_verdict(async |test| test.take(step).await, &[], verdict, "");
        assert_eq!(summary.effective_verdict(), effective_verdict);
    }
}

#[test]
fn steps_are_reported_with_source_lines() {
    let first = line!();
    let code = async |test: &Code| {
        let fault = test
            .take(Fragment::here(Fault::kill(Target::EtcdLeader)))
            .await?;
        test.revert(&fault).await?;
        test.take(Fragment::expect(Check::nodes_ready(), MINUTE))
            .await
    };
    let summary = assert_verdict(code, &[], Passed, "");
    let titles: Vec<_> = summary
        .steps
        .iter()
        .map(|step| step.title.as_str())
        .collect();
    let start = format!("start {}", summary.faults[0].machine);
    assert_eq!(titles.len(), 3);
    assert_eq!(titles[..2], ["kill etcd-leader", &start]);
    assert!((first + 1..first + 6).contains(&summary.steps[0].line));
}

#[test]
fn failed_step_fails_test_even_if_ignored() {
    let code = async |test: &Code| {
        test.take(Fragment::expect(Check::api_unreachable(), MINUTE))
            .await
    };
    let summary = assert_verdict(code, &[], SymptomKind::NotDisrupted, "");
    assert_eq!(failed_step(&summary), Some(0));
}

#[test]
fn step_counts_even_if_not_awaited() {
    let code = async |test: &Code| {
        let step = test.take(Fragment::expect(Check::api_unreachable(), MINUTE));
        tokio::time::timeout(Duration::from_secs(1), step).await
    };
    let summary = assert_verdict(code, &[], SymptomKind::NotDisrupted, "");
    assert_eq!(failed_step(&summary), Some(0));
}

#[test]
fn invariants_are_monitored_between_steps() {
    let code = async |_: &Code| tokio::time::sleep(MINUTE).await;
    assert_verdict(code, &[(5.0..10.0, ApiDown)], Passed, "");
    assert_verdict(
        code,
        &[(5.0..30.0, ApiDown)],
        SymptomKind::ApiUnavailable,
        "15s",
    );
    assert_verdict(code, &[(5.0..6.0, Interrupt)], Interrupted, "");
}

#[test]
fn hold_detects_concurrent_fault() {
    let code = async |test: &Code| {
        let hold = test.take(Fragment::hold(Check::node_ready("master2"), 2 * MINUTE));
        let kill = async {
            tokio::time::sleep(Duration::from_secs(5)).await;
            test.take(Fragment::here(Fault::kill("master2"))).await
        };
        join(hold, kill).await
    };
    assert_verdict(
        code,
        &[],
        [SymptomKind::NodeNotReady, SymptomKind::Unobservable],
        "master2",
    );
}

#[test]
fn invalid_step_errors_without_injecting() {
    let twice = async |test: &Code| {
        test.take(Fragment::here(Fault::kill(Target::OneMaster)))
            .await?;
        test.take(Fragment::here(Fault::kill(Target::Chosen))).await
    };
    let summary = assert_verdict(twice, &[], ErrorKind::Other, "");
    assert_eq!((failed_step(&summary), summary.faults.len()), (Some(1), 1));
    let unknown = async |test: &Code| test.take(Fragment::here(Fault::kill("master9"))).await;
    assert_verdict(unknown, &[], ErrorKind::Other, "engine/src/tests/rust.rs:");
}

#[test]
fn selection_names_can_be_reused_in_a_loop() {
    let code = async |test: &Code| {
        for _ in 0..3 {
            test.take(Fragment::here(Fault::kill(
                Target::NextMaster.named("victim"),
            )))
            .await?;
            test.take(Fragment::here(Fault::start("victim"))).await?;
            test.take(Fragment::expect(Check::node_ready("victim"), MINUTE))
                .await?;
        }
        Some(())
    };
    let summary = assert_verdict(code, &[], Passed, "");
    let mut machines: Vec<_> = summary
        .faults
        .iter()
        .map(|fault| fault.machine.as_str())
        .collect();
    machines.dedup();
    assert_eq!(machines, ["master1", "master2", "master3"]);
}

#[test]
fn custom_step_must_succeed_before_timeout() {
    let custom = |time, result: Option<Result<(), &'static str>>| {
        async move |test: &Code| {
            test.custom(time, result.map(|result| result.map_err(str::to_owned)))
                .await
        }
    };
    let soon = MINUTE / 2;
    assert_verdict(custom(soon, Some(Ok(()))), &[], Passed, "");
    let summary = assert_verdict(
        custom(soon, Some(Err("no"))),
        &[],
        SymptomKind::ConditionUnmet,
        "a widget",
    );
    assert_eq!(summary.steps[0].line, 7);
    assert_eq!(summary.failure.unwrap().actual, "no");
    assert_verdict(custom(soon, None), &[], ErrorKind::Other, "a widget");
    let late = || custom(2 * MINUTE, Some(Ok(())));
    assert_verdict(late(), &[], SymptomKind::ConditionUnmet, "no widget yet");
    assert_verdict(late(), &[(10.0..50.0, Stall)], ErrorKind::HostStalled, "");
}

#[test]
fn failure_between_steps_is_reported_as_a_step() {
    let code = async |test: &Code| {
        test.0.send(TestRequest::Fail {
            reason: "panicked".to_owned(),
            at: line(9),
        })
    };
    let summary = assert_verdict(code, &[], SymptomKind::ConditionUnmet, "panicked");
    assert_eq!((failed_step(&summary), summary.steps[0].line), (Some(0), 9));
    assert_eq!(summary.failure.unwrap().actual, "panicked");
}

#[test]
fn invalid_declaration_is_rejected_with_source_line() {
    let invalid = TestDeclaration {
        topology: Fragment::here("stacked-33"),
        ..declaration()
    };
    let problems = invalid.load("rust", &LoadOptions::default()).unwrap_err();
    let text = problems.render(Rendering::Plain);
    assert!(text.contains("Fragment::here(\"stacked-33\")"), "{text}");
    assert!(text.contains("`stacked-3`"), "{text}");
}

#[test]
fn closure_implements_the_journey_that_an_invariant_names() {
    let load = |name: &str| {
        let login = Requests::journey("login").to_url("http://master1/");
        let journey = crate::scenario::DeclaredJourney {
            name: name.to_owned(),
            closure: quorate_observers::probe::journey::JourneyClosure::new(async |_| Ok(())),
            at: std::panic::Location::caller(),
        };
        let declaration = TestDeclaration {
            always: vec![Fragment::here(login.outage_below(MINUTE))],
            journeys: vec![journey],
            ..declaration()
        };
        declaration.load("rust", &LoadOptions::default())
    };
    assert!(
        load("login")
            .unwrap()
            .scenario
            .closures
            .contains_key("login")
    );
    let text = load("logn").unwrap_err().render(Rendering::Plain);
    assert!(text.contains("no invariant uses the closure"), "{text}");
}

/// If the test panics or `try_join!` fails during a custom step, the library first drops the step
/// and then reports the failure.
#[test]
fn panic_outranks_dropped_custom_step() {
    let code = async |test: &Code| {
        let step = test.custom(MINUTE / 2, Some(Ok(())));
        let _ = tokio::time::timeout(Duration::from_secs(5), step).await;
        test.0.send(TestRequest::Fail {
            reason: "panicked".to_owned(),
            at: line(9),
        })
    };
    let summary = assert_verdict(code, &[], SymptomKind::ConditionUnmet, "panicked");
    assert_eq!(summary.steps[failed_step(&summary).unwrap()].line, 9);
}

/// `chosen` is bound when the step starts.
#[test]
fn hold_keeps_passing_after_concurrent_selection() {
    let code = async |test: &Code| {
        test.take(Fragment::here(Fault::kill(Target::OneMaster)))
            .await?;
        let down = Check::api_unreachable_on(Target::Chosen);
        let hold = test.take(Fragment::hold(down, MINUTE));
        let look = async {
            tokio::time::sleep(Duration::from_secs(10)).await;
            let command = Procedure::command("true").on(Target::OneMaster);
            test.take(Fragment::here(command)).await
        };
        join(hold, look).await.0
    };
    assert_verdict(code, &[], Passed, "");
}

/// If `chosen` moved on to master2, the `hold` would miss that master1 became NotReady.
#[test]
fn hold_still_fails_after_concurrent_selection() {
    let code = async |test: &Code| {
        let choose = || Procedure::command("true").on(Target::NextMaster);
        test.take(Fragment::here(choose())).await?;
        let hold = test.take(Fragment::hold(Check::node_ready(Target::Chosen), MINUTE));
        let next = async {
            tokio::time::sleep(Duration::from_secs(10)).await;
            test.take(Fragment::here(choose())).await
        };
        join(hold, next).await.0
    };
    let lost = NotReady("master1");
    assert_verdict(
        code,
        &[(30.0..50.0, lost)],
        SymptomKind::NodeNotReady,
        "master1",
    );
}

#[test]
fn finally_can_use_name_from_announced_step() {
    let collect = Procedure::command("true").on("victim");
    let with_finally = TestDeclaration {
        finally: vec![Fragment::here(collect)],
        announced: vec![Fragment::here(Fault::kill(
            Target::OneMaster.named("victim"),
        ))],
        ..declaration()
    };
    let loaded = with_finally.load("rust", &LoadOptions::default());
    assert_eq!(
        loaded
            .err()
            .map(|problems| problems.render(Rendering::Plain)),
        None
    );
}

#[test]
fn faults_with_same_labels_are_reverted_separately() {
    let code = async |test: &Code| {
        let pause = || Fragment::here(Fault::pause(Pods::with("k8s-app=kube-dns")));
        let first = test.take(pause()).await?;
        let second = test.take(pause()).await?;
        test.revert(&first).await?;
        test.revert(&second).await
    };
    assert_eq!(assert_verdict(code, &[], Passed, "").steps.len(), 4);
}

#[test]
fn restore_spares_pods_of_other_selection_on_same_node() {
    let code = async |test: &Code| {
        let dns = "k8s-app=kube-dns";
        let pods = |name| Pods::with(dns).on(Target::node_of(dns).named(name));
        test.take(Fragment::here(Fault::pause(pods("first"))))
            .await?;
        test.take(Fragment::here(Fault::pause(pods("second"))))
            .await?;
        test.take(Fragment::here(Fault::restore("first"))).await?;
        test.take(Fragment::here(Fault::restore("second"))).await
    };
    assert_eq!(assert_verdict(code, &[], Passed, "").steps.len(), 4);
}

#[test]
fn hold_detects_fault_submitted_simultaneously() {
    let code = async |test: &Code| {
        let hold = test.take(Fragment::hold(Check::api_reachable_on("master2"), MINUTE));
        let outage = async {
            let fault = test.take(Fragment::here(Fault::kill("master2"))).await?;
            tokio::time::sleep(Duration::from_secs(15)).await;
            test.revert(&fault).await
        };
        join(hold, outage).await
    };
    assert_verdict(code, &[], SymptomKind::ApiUnavailable, "master2");
}

#[test]
fn step_title_includes_location_in_other_file() {
    let at = Line {
        file: "tests/common.rs".to_owned(),
        number: 9999,
    };
    let code = async |test: &Code| {
        test.0.send(TestRequest::Fail {
            reason: "panicked".to_owned(),
            at,
        })
    };
    let summary = assert_verdict(
        code,
        &[],
        SymptomKind::ConditionUnmet,
        "tests/common.rs:9999",
    );
    assert_eq!(summary.steps[0].line, declaration().topology.at.line());
}

#[test]
fn procedure_rejects_two_snapshot_settings() {
    let twice = Procedure::command("true")
        .restores_snapshot()
        .saves_snapshot();
    let code = async |test: &Code| test.take(Fragment::here(twice)).await;
    assert_verdict(code, &[], ErrorKind::Other, "`saved`");
}
