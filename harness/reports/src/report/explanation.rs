//! The labelled lines under the verdict. All report formats show the same ones.
//!
//! A reader should get the result in ten seconds, so this has only the failed expectation, its
//! cause and fix, and the main measurements. [`details`] has the rest for the full report.

use std::collections::HashSet;
use std::path::Path;

use quorate_diagnosis::Finding;
use quorate_model::event::{InvariantOutcome, Verdict};
use quorate_model::paths;

use super::formatting::command;
use super::rows::restarts;
use super::summary::{Failure, Run, Summary};
use super::table::aligned;
use super::{clients, regression};

/// The maximum number of clues under a failure without a known cause.
const MAX_CLUES: usize = 3;
/// The maximum number of weaknesses, and of unavailable nodes and applications, under a pass.
const MAX_WARNINGS: usize = 2;

/// A label and its text.
pub(super) type Line = (&'static str, String);

fn labelled(label: &'static str, texts: impl IntoIterator<Item = String>) -> Vec<Line> {
    texts.into_iter().map(|text| (label, text)).collect()
}

/// The lines that explain the verdict, the most important first.
pub(super) fn explanation(summary: &Summary) -> Vec<Line> {
    let known = summary
        .known_failure
        .iter()
        .map(|known| known.explanation());
    let mut lines = labelled("known bug", known);
    lines.extend(match &summary.failure {
        Some(failure) => of_failure(failure, summary.verdict),
        None => warnings(summary),
    });
    if matches!(summary.verdict, Verdict::Passed | Verdict::Failed) {
        lines.extend(measurements(summary));
    }
    let comparisons = summary.comparisons.iter().flat_map(regression::verdict);
    lines.extend(labelled("baseline", comparisons));
    lines.extend(labelled("note", summary.caveats.clone()));
    if summary.verdict == Verdict::Error {
        let meaning = "the run could not be completed, so it says nothing about failover";
        lines.push(("note", meaning.to_owned()));
    }
    let mut seen = HashSet::new();
    lines.retain(|line| seen.insert(line.clone()));
    lines
}

fn of_failure(failure: &Failure, verdict: Verdict) -> Vec<Line> {
    let (expected, observed) = match verdict {
        Verdict::Failed => ("expected", "observed"),
        _ => ("during", "reason"),
    };
    let mut lines = vec![
        (expected, failure.expected.clone()),
        (observed, failure.actual.clone()),
    ];
    lines.extend(labelled("after", failure.after.clone()));
    match &failure.diagnosis.findings[..] {
        [first, others @ ..] => {
            lines.extend(of_finding("cause", first));
            lines.extend(others.iter().map(|other| ("cause", other.cause.clone())));
        }
        [] => match clues(failure) {
            clues if clues.is_empty() && verdict == Verdict::Failed => {
                lines.push(("cause", "no cause found".to_owned()));
            }
            clues => lines.extend(labelled("evidence", clues.into_iter().take(MAX_CLUES))),
        },
    }
    lines
}

fn of_finding(label: &'static str, finding: &Finding) -> Vec<Line> {
    let mut lines = vec![(label, finding.cause.clone())];
    if !finding.evidence.is_empty() {
        lines.push(("evidence", finding.evidence.join("; ")));
    }
    lines.extend(labelled("fix", finding.fix.clone()));
    lines
}

/// Unusual observations that no finding explains, the most telling first.
fn clues(failure: &Failure) -> Vec<String> {
    let diagnosis = &failure.diagnosis;
    let all = [&failure.crashes, &failure.warnings, &diagnosis.clues];
    let unread = diagnosis
        .not_collected
        .iter()
        .map(|gap| format!("not collected: {gap}"));
    all.into_iter().flatten().cloned().chain(unread).collect()
}

/// The harm that the faults did although the run passed. Next to a failure, it would look like the cause.
fn warnings(summary: &Summary) -> Vec<Line> {
    let weaknesses = summary.weaknesses.iter().take(MAX_WARNINGS);
    let stops = summary.stops.iter().take(MAX_WARNINGS);
    weaknesses
        .flat_map(|weakness| of_finding("warning", weakness))
        .chain(stops.map(|stop| ("warning", stop.to_string())))
        .collect()
}

/// The results of the invariants, and what the clients experienced.
fn measurements(summary: &Summary) -> Vec<Line> {
    let decisive = summary
        .failure
        .as_ref()
        .and_then(|failure| failure.invariant);
    let mut lines = Vec::new();
    for (index, always) in summary.always.iter().enumerate() {
        // Next to a failure, only further violations are news.
        let is_news = summary.verdict == Verdict::Passed
            || always.result.outcome == InvariantOutcome::Violated && decisive != Some(index);
        if is_news {
            lines.push((always.label(), always.describe()));
        }
    }
    lines.extend(labelled("measured", clients::client_results(summary)));
    lines
}

/// The sections of the full report that are plain text, each with its title. None of them is empty.
pub(super) fn details(summary: &Summary) -> Vec<(&'static str, Vec<String>)> {
    let mut diagnosis = Vec::new();
    if let Some(failure) = &summary.failure {
        let findings = failure.diagnosis.findings.iter();
        diagnosis.extend(findings.flat_map(|finding| of_finding("cause", finding)));
        diagnosis.extend(labelled("evidence", clues(failure)));
    }
    let weaknesses = summary.weaknesses.iter();
    diagnosis.extend(weaknesses.flat_map(|weakness| of_finding("warning", weakness)));
    diagnosis.extend(
        summary
            .stops
            .iter()
            .map(|stop| ("warning", stop.to_string())),
    );
    let diagnosis = diagnosis
        .into_iter()
        .map(|(label, text)| [label.to_owned(), text]);
    let mut sections = vec![
        ("Diagnosis", aligned(diagnosis)),
        (
            "Invariants",
            aligned(summary.results().into_iter().map(|result| [result])),
        ),
        ("Restarts", aligned(restarts(summary))),
    ];
    let comparisons = summary.comparisons.iter().map(regression::lines);
    sections.extend(comparisons.map(|lines| ("Compared with the baseline", lines)));
    sections.retain(|(_, lines)| !lines.is_empty());
    sections
}

/// The commands and files for the reader's next step. `directory` is the run's directory.
pub(super) fn next_steps(summary: &Summary, directory: Option<&Path>) -> Vec<Line> {
    let run = &summary.run;
    let mut lines = Vec::new();
    if let Some(failure) = &summary.failure {
        if summary.verdict == Verdict::Failed || failure.has_cause() {
            // Only runs in the state directory can be named by their ID.
            let runs = paths::state().join("runs");
            let elsewhere = directory.filter(|directory| directory.parent() != Some(&runs));
            let id = elsewhere.map_or(run.id.clone(), |directory| directory.display().to_string());
            lines.push((
                "logs",
                command(&["quorate", "logs", "--errors", "--run", &id]),
            ));
        }
        if !run.ended {
            lines.push(("clean up", command(&["quorate", "clean"])));
        }
        lines.push(("rerun", rerun(run)));
    }
    lines.extend(
        directory.map(|directory| match directory.join("report.html") {
            page if page.is_file() => ("report", page.display().to_string()),
            _ => ("artifacts", directory.display().to_string()),
        }),
    );
    lines
}

/// The command that repeats a run with the same random choices.
fn rerun(run: &Run) -> String {
    let seed = run.seed.to_string();
    if let Some(test) = &run.test {
        return format!(
            "QUORATE_SEED={seed} {}",
            command(&["cargo", "nextest", "run", test])
        );
    }
    let copy = run.directory.as_ref().map(|directory| {
        let name = Path::new(&run.path).file_name().unwrap_or_default();
        Path::new(directory).join(name).display().to_string()
    });
    let mut words = vec!["quorate"];
    // The options of other commands begin with their name.
    if run
        .options
        .first()
        .is_none_or(|option| option.starts_with('-'))
    {
        words.extend(["run", "--seed", &seed, copy.as_ref().unwrap_or(&run.path)]);
    }
    words.extend(run.options.iter().map(String::as_str));
    words.extend(run.cluster.iter().flat_map(|file| ["--cluster", file]));
    match &copy {
        Some(copy) => command(&["cp", &run.path, copy]) + " && " + &command(&words),
        None => command(&words),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::testing;

    fn labels(summary: &Summary) -> Vec<&'static str> {
        explanation(summary)
            .into_iter()
            .map(|(label, _)| label)
            .collect()
    }

    #[test]
    fn explanation_is_short_and_details_keep_the_rest() {
        let mut summary = Summary::of(&testing::violated());
        summary.caveats = vec!["twice".to_owned(); 2];
        let failure = summary.failure.as_mut().unwrap();
        failure.diagnosis = Default::default();
        failure.warnings = (0..9).map(|number| format!("clue {number}")).collect();
        let labels = labels(&summary);
        let count = |wanted| labels.iter().filter(|label| **label == wanted).count();
        assert_eq!(labels[..2], ["expected", "observed"]);
        assert_eq!(
            ["evidence", "note", "violated", "cause"].map(count),
            [MAX_CLUES, 1, 0, 0]
        );
        let details = format!("{:?}", details(&summary));
        assert!(details.contains("clue 8"), "{details}");
        for always in &summary.always {
            assert!(details.contains(&always.invariant), "{details}");
        }
    }

    #[test]
    fn a_schedule_runs_again_beside_the_files_that_it_names() {
        let run = Run {
            path: "/batches/kill.yaml".to_owned(),
            directory: Some("shop".to_owned()),
            ..Run::default()
        };
        assert_eq!(
            rerun(&run),
            "cp /batches/kill.yaml shop/kill.yaml && quorate run --seed 0 shop/kill.yaml"
        );
    }

    #[test]
    fn a_run_outside_of_the_state_directory_is_named_by_its_path() {
        let summary = Summary::of(&testing::failed());
        let at_home = paths::state().join("runs").join(&summary.run.id);
        for (evidence, expected) in [
            (None, summary.run.id.as_str()),
            (Some(at_home.as_path()), summary.run.id.as_str()),
            (Some(Path::new("of ci/run")), "'of ci/run'"),
        ] {
            let logs = &next_steps(&summary, evidence)[0].1;
            assert!(
                logs.starts_with(&format!("quorate logs --errors --run {expected}")),
                "{logs}"
            );
        }
    }
}
