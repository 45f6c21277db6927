//! Why a run did not pass, and what to do next. All reports say this in the same words.

use std::ops::RangeInclusive;
use std::path::Path;

use super::describe::shorten;
use super::regression;
use super::span::{Fault, Outcome, Span, Step};
use super::summary::{Always, Failure, Summary};
use super::words::{command, first_line, label};
use crate::event::{Event, FileRole, Phase, Verdict, What};
use crate::history::History;
use crate::paths;

/// How many problems that Kubernetes reported are shown.
const WARNINGS: usize = 3;

impl Failure {
    /// Why the run did not pass, if it did not.
    pub(super) fn of(events: &[Event], summary: &Summary) -> Option<Self> {
        let failed = summary.verdict == Verdict::Failed;
        if summary.verdict == Verdict::Passed {
            return None;
        }
        let span = decisive(summary);
        let ended = span.and_then(|span| span.end).unwrap_or(summary.run.seconds);
        let is_violated = events.iter().any(|event| matches!(event.what, What::RunEnded { violated: true, .. }));
        let violated = summary.always.iter().find_map(|always| Some((always, always.violation.as_ref()?)));
        let violated = violated.filter(|_| is_violated);
        let at = violated.map_or(ended, |(_, violation)| violation.at);
        let (expected, instead) = match violated {
            Some((Always { invariant, line, .. }, it)) => (format!("{invariant} (line {line})"), it.message.as_str()),
            None => unmet(summary, span),
        };
        let faults: Vec<&Fault> = summary.faults.iter().filter(|fault| fault.begun <= at).collect();
        let is_active = |fault: &&Fault| !fault.reverts && fault.over.is_none_or(|over| over > at);
        let active: Vec<&Fault> = faults.iter().copied().filter(is_active).collect();
        // An outage begins before it exceeds its limit. The reason for a failed check is probably the last fault or revert.
        let changed = faults.last().filter(|_| failed).map(|last| last.begun);
        let crash = crash(events, span).filter(|_| summary.verdict == Verdict::Broken);
        let since = violated.map(|(_, violation)| violation.begun).or(changed).or(crash.map(|(since, ..)| since));
        let cause = match crash {
            Some((_, machine, message)) => Some(format!("{machine}: {message}")),
            None if !failed => None,
            None if active.is_empty() => {
                let last = || faults.iter().rfind(|fault| !fault.reverts).map(|last| describe(summary, &[last], at));
                violated
                    .and_then(|_| restarts(summary, at))
                    .map(|restarts| restarts + &quorum(events, at))
                    .or_else(last)
            }
            None => {
                let steps = active.chunk_by(|one, other| one.step == other.step);
                let steps: Vec<String> = steps.map(|faults| describe(summary, faults, at)).collect();
                Some(steps.join("; ") + &quorum(events, at))
            }
        };
        let from = since.or(span.map(|span| span.start)).unwrap_or(at);
        let is_violated_step = |it: &&Span| {
            violated.is_some() && it.step.is_some() && it.start <= at && it.end.is_none_or(|end| end >= at)
        };
        let step = summary.spans.iter().find(is_violated_step).or(span).and_then(|span| span.step);
        let warnings = if failed { warnings(events, &format!("{expected} {instead}"), from..=at) } else { Vec::new() };
        Some(Self {
            at,
            step,
            cause,
            warnings,
            machine: crash.map_or_else(|| machine(events, instead, &active), |(_, it, _)| Some(it.to_owned())),
            logs_from: since.unwrap_or(at),
            instead: shorten(instead),
            expected,
        })
    }
}

/// What to read first about a run, with a label for each part.
pub(super) fn explanation(summary: &Summary) -> Vec<(&'static str, String)> {
    let mut parts = Vec::new();
    if let Some(Failure { expected, instead, cause, warnings, .. }) = &summary.failure {
        let labels = if summary.verdict == Verdict::Failed { ["expected", "instead"] } else { ["during", "because"] };
        parts.extend(labels.into_iter().zip([expected.clone(), instead.clone()]));
        parts.extend(cause.iter().map(|cause| ("likely cause", cause.clone())));
        parts.extend(warnings.iter().map(|warning| ("Kubernetes", warning.clone())));
    }
    if summary.verdict == Verdict::Broken {
        parts.push((
            "meaning",
            "Quorate or its host had a problem, so the run says nothing about the cluster".to_owned(),
        ));
    }
    parts.extend(summary.comparisons.iter().flat_map(regression::verdict).map(|it| ("baseline", it)));
    parts.extend(summary.caveats.iter().map(|caveat| ("note", caveat.clone())));
    parts
}

/// What to do next: commands and files, with a label for each. `evidence` is the folder of the run.
pub(super) fn next_steps(summary: &Summary, evidence: Option<&Path>) -> Vec<(&'static str, String)> {
    let mut steps = summary.failure.as_ref().map_or_else(Vec::new, |failure| commands(summary, failure, evidence));
    steps.extend(evidence.map(|folder| match folder.join("report.html") {
        page if page.is_file() => ("report", page.display().to_string()),
        _ => ("evidence", folder.display().to_string()),
    }));
    steps
}

fn commands(summary: &Summary, failure: &Failure, evidence: Option<&Path>) -> Vec<(&'static str, String)> {
    let run = &summary.run;
    let first = match (summary.verdict, &failure.machine) {
        (verdict, Some(machine)) if verdict == Verdict::Failed || failure.cause.is_some() => {
            // Only runs in the state folder can be named by their id.
            let elsewhere = evidence.filter(|folder| folder.parent() != Some(&paths::state().join("runs")));
            let id = elsewhere.map_or_else(|| run.id.clone(), |folder| folder.display().to_string());
            let around = format!("{:.1}s", failure.logs_from);
            Some(("see logs", command(&["quorate", "logs", machine, "--run", &id, "--around", &around])))
        }
        (Verdict::Broken, _) => Some(("check host", command(&["quorate", "doctor"]))),
        (Verdict::Interrupted, _) if !run.ended => Some(("clean up", command(&["quorate", "clean"]))),
        _ => None,
    };
    let seed = run.seed.to_string();
    let cluster = run.cluster.iter().flat_map(|file| ["--cluster", file]);
    let options = cluster.chain(run.options.iter().map(String::as_str));
    let again = ["quorate", "run", "--seed", &seed, &run.path].into_iter().chain(options).collect::<Vec<_>>();
    first.into_iter().chain([("run again", command(&again))]).collect()
}

/// The work that decided the verdict: the last that ended like the run. Other work is interrupted if the run breaks, for example because
/// somebody else stopped a machine. The cleanup only counts if nothing went wrong before. If the run was killed, the work was under way.
fn decisive(summary: &Summary) -> Option<&Span> {
    let rank = |span: &&Span| match (span.outcome, span.phase == Phase::CleanUp) {
        (outcome, false) if outcome == summary.verdict.into() => 4,
        (Outcome::Interrupted, false) => 3,
        (outcome, true) if outcome == summary.verdict.into() => 2,
        (Outcome::Unfinished, _) => 1,
        _ => 0,
    };
    summary.spans.iter().filter(|span| rank(span) > 0).max_by_key(|span| (rank(span), span.step.is_some()))
}

/// What was expected of the work that ended without success, and what happened instead.
fn unmet<'a>(summary: &'a Summary, span: Option<&'a Span>) -> (String, &'a str) {
    let message = span.filter(|span| span.outcome == summary.verdict.into()).and_then(|span| span.message.as_ref());
    let step = summary.steps.iter().find(|step| span.is_some_and(|span| span.step == Some(step.step)));
    let expected = match (step, span) {
        (Some(Step { step, title, line, expects, .. }), _) => {
            let expected = expects.as_ref().filter(|_| summary.verdict == Verdict::Failed).unwrap_or(title);
            format!("{expected} (step {}, line {line})", step + 1)
        }
        (None, Some(span)) => label(None, span.machine.as_deref(), &span.title),
        (None, None) => "a run from start to end".to_owned(),
    };
    (expected, message.unwrap_or(&summary.reason))
}

/// The faults of one step, as they were at this time.
fn describe(summary: &Summary, faults: &[&Fault], at: f64) -> String {
    let fault = faults[0];
    // The title of a step names all its machines.
    let step = summary.steps.iter().find(|step| fault.step == Some(step.step) && faults.len() > 1);
    let title = step.map_or(&fault.title, |step| &step.title);
    let (state, since) = match fault.over {
        Some(over) if over <= at => ("ended at", over),
        _ => ("active since", fault.begun),
    };
    format!("{title} (step {}, {state} {since:.1} s)", fault.step.unwrap_or_default() + 1)
}

/// The restarts that were under way at this time.
fn restarts(summary: &Summary, at: f64) -> Option<String> {
    summary.steps.iter().find_map(|step| {
        let under_way = step.restarts.iter().filter(|restart| (restart.start..restart.end).contains(&at));
        let names: Vec<String> = under_way.map(ToString::to_string).collect();
        (!names.is_empty()).then(|| format!("restart of {} (step {})", names.join(" and "), step.step + 1))
    })
}

/// Says if too few etcd members answered for a quorum.
fn quorum(events: &[Event], at: f64) -> String {
    let members = History::of(events.iter().filter(|event| event.at <= at)).etcd;
    let (all, answer) = (members.len(), members.values().filter(|member| member.member.is_some()).count());
    let needed = all / 2 + 1;
    if all == 0 || answer >= needed {
        String::new()
    } else {
        format!(": {answer} of {all} etcd members answered, and a quorum needs {needed}")
    }
}

/// The part of the control plane that did not run after this work: since when, on which machine, and its last errors. The machine that
/// the work was about comes first.
fn crash<'a>(events: &'a [Event], span: Option<&Span>) -> Option<(f64, &'a str, &'a str)> {
    let span = span?;
    let crashes = events.iter().filter(|event| Some(event.at) >= span.end).filter_map(|event| match &event.what {
        What::Crash { machine, message, .. } => Some((event.began(), machine.as_str(), message.as_str())),
        _ => None,
    });
    crashes.min_by_key(|(_, machine, _)| span.machine.as_deref() != Some(machine))
}

/// The latest problems that Kubernetes reported in this time about objects in a text. Pods begin with the name of their workload.
fn warnings(events: &[Event], text: &str, time: RangeInclusive<f64>) -> Vec<String> {
    let words: Vec<&str> = text.split(|c: char| !c.is_alphanumeric() && !"-.".contains(c)).collect();
    let is_named = |object: &str| {
        let name = object.split(' ').next_back().unwrap_or_default();
        words.iter().any(|word| name.strip_prefix(word).is_some_and(|rest| rest.is_empty() || rest.starts_with('-')))
    };
    let mut found: Vec<(f64, String)> = Vec::new();
    for event in events.iter().filter(|event| time.contains(&event.began())) {
        let What::Warning { object, reason, message, .. } = &event.what else { continue };
        let message = first_line(message);
        // Several pods can have the same problem.
        if is_named(object) && !found.iter().any(|(_, other)| other.ends_with(message)) {
            found.push((event.began(), format!("{object}: {reason}: {message}")));
        }
    }
    found.sort_by(|one, other| other.0.total_cmp(&one.0));
    found.into_iter().take(WARNINGS).map(|(_, warning)| warning).collect()
}

/// The machine whose logs probably explain the failure: one with an active fault, or else one that the message names.
fn machine(events: &[Event], message: &str, active: &[&Fault]) -> Option<String> {
    let names: Vec<&str> = message.split(|c: char| !c.is_alphanumeric() && c != '-').collect();
    let logged = events.iter().filter_map(|event| match &event.what {
        What::File { machine, role: FileRole::Journal | FileRole::PodLogs, .. } => machine.as_ref(),
        _ => None,
    });
    let has_fault = |machine: &str| active.iter().any(|fault| fault.machine == machine);
    logged.min_by_key(|it| (!has_fault(it), !names.contains(&it.as_str()), *it)).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::testing::{self, LogBuilder, Work, work};

    fn failure(events: &[Event]) -> Failure {
        Summary::of(events).failure.unwrap()
    }

    /// The explanation and the next steps as text.
    fn text(events: &[Event]) -> String {
        let summary = Summary::of(events);
        let lines = explanation(&summary).into_iter().chain(next_steps(&summary, None));
        lines.map(|(label, text)| format!("{label}: {text}\n")).collect()
    }

    #[test]
    fn problems_that_kubernetes_reported_about_the_objects_of_a_check_are_shown() {
        let mut log = LogBuilder::new("moved");
        let scenario = work(Phase::Scenario, "expect 4 pods of web on worker2 within 1m", 10.0, 70.0);
        let message = Some("web-a is on worker1, where it should not be");
        log.work(&Work { step: Some(1), verdict: Verdict::Failed, message, ..scenario });
        log.warning(50.0, "Pod web-5d8f-x2x", "FailedScheduling", "0/5 nodes are available");
        log.warning(55.0, "Pod web-5d8f-y3y", "FailedScheduling", "0/5 nodes are available");
        log.warning(60.0, "Node worker1", "Rebooted", "Node worker1 has been rebooted");
        log.warning(60.0, "Pod webhook", "BackOff", "something else");
        log.end(71.0, Verdict::Failed, "web-a is on worker1, where it should not be");
        let told = failure(&log.finish()).warnings;
        let expected = [
            "Node worker1: Rebooted: Node worker1 has been rebooted",
            "Pod web-5d8f-x2x: FailedScheduling: 0/5 nodes are available",
        ];
        assert_eq!(told, expected);
    }

    #[test]
    fn every_verdict_except_passed_is_explained() {
        let killed: Vec<_> = testing::failed().into_iter().filter(|event| event.at < 110.0).collect();
        // Two of three masters are off.
        let mut no_quorum: Vec<_> = testing::recorded("quorum-lost").into_iter().filter(|it| it.at < 50.0).collect();
        let last = no_quorum.last().unwrap().clone();
        let verdict = Verdict::Failed;
        let reason = "the API does not answer".to_owned();
        no_quorum.push(Event { what: What::RunEnded { verdict, reason, violated: false }, ..last });
        for (name, events) in [
            ("failed", testing::failed()),
            ("violated", testing::violated()),
            ("no-quorum", no_quorum),
            ("broken", testing::broken()),
            ("interrupted", testing::interrupted()),
            ("killed", killed),
        ] {
            insta::assert_snapshot!(name, text(&events));
        }
        assert_eq!(Summary::of(&testing::passed()).failure, None);
    }

    #[test]
    fn a_failed_cleanup_is_the_reason_only_if_nothing_went_wrong_before() {
        let run = |step: Verdict| {
            let mut log = LogBuilder::new("cleanup");
            log.step(0, "hold for 30s", (10.0, 15.0), step, "");
            log.clean_up_broken(16.0, "master2 is gone");
            log.end(20.0, Verdict::Broken, "");
            failure(&log.finish()).at
        };
        assert_eq!([run(Verdict::Interrupted), run(Verdict::Passed)], [15.0, 17.0]);
    }

    #[test]
    fn the_crash_that_kept_the_cluster_from_coming_up_is_the_cause() {
        let mut log = LogBuilder::new("crash");
        let mut crash = |at, machine: &str, message: &str| {
            let (machine, message) = (machine.to_owned(), message.to_owned());
            log.add(at, What::Crash { machine, since: "2026-11-23T06:01:51Z".parse().unwrap(), message });
        };
        crash(9.0, "master2", "of a cluster that was replaced");
        crash(21.0, "master1", "kube-apiserver exited with 1 after 3 restarts:\nError: context deadline exceeded");
        crash(22.0, "master2", "etcd exited with 2 after 4 restarts:\nflag provided but not defined: -wrong");
        let (machine, message) = (Some("master2"), Some("join-enter.sh failed"));
        let join = work(Phase::BringUp, "add the etcd member", 10.0, 20.0);
        log.work(&Work { machine, verdict: Verdict::Broken, message, ..join });
        log.end(30.0, Verdict::Broken, "cannot add the etcd member");
        insta::assert_snapshot!("crash", text(&log.finish()));
    }

    #[test]
    fn the_logs_of_the_machine_that_is_most_involved_come_first() {
        let machine = |machines: &[&str]| {
            let mut events = testing::failed();
            events.retain(|event| !matches!(event.what, What::File { .. }));
            let mut log = LogBuilder::new("files");
            for machine in machines {
                log.file(126.0, &format!("machines/{machine}/journal.txt"), FileRole::Journal, Some(machine), None);
            }
            events.extend(log.finish().split_off(1));
            failure(&events).machine
        };
        let all = ["balancer", "master1", "master2", "master3"];
        assert_eq!(machine(&all).as_deref(), Some("master2"));
        assert_eq!(machine(&all[..2]).as_deref(), Some("balancer"), "there are no logs of master2");
        assert_eq!(machine(&[]), None);
    }

    #[test]
    fn a_run_outside_of_the_state_folder_is_named_by_its_path() {
        let summary = Summary::of(&testing::failed());
        let at_home = paths::state().join("runs").join(&summary.run.id);
        for (evidence, expected) in [
            (None, summary.run.id.as_str()),
            (Some(at_home.as_path()), summary.run.id.as_str()),
            (Some(Path::new("of ci/run")), "'of ci/run'"),
        ] {
            let logs = &next_steps(&summary, evidence)[0].1;
            assert!(logs.starts_with(&format!("quorate logs master2 --run {expected}")), "{logs}");
        }
    }
}
