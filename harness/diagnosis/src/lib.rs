//! Predicts what a failure would break, and explains why a run has failed. All functions are pure, and
//! none changes a verdict.
//!
//! [`predict`] applies rules to a snapshot of a healthy cluster. [`diagnose`] applies the same rules to
//! the state before the fault, and keeps the predictions that came true (`confirmed`). It adds the
//! causes that no snapshot can predict (`platform` and `workloads`), and reports the component that
//! all other broken ones depend on.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

mod case;
mod confirmed;
mod finding;
pub mod logs;
mod platform;
pub mod predict;
mod requests;
mod rule;
mod stalls;
mod stops;
#[cfg(test)]
mod tests;
mod text;
mod weaknesses;
mod workloads;

use quorate_model::history::History;
use quorate_model::{Moment, Symptom};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::case::Case;
pub use self::finding::{Finding, FindingKind};
use self::predict::Component;
pub use self::stops::{Recovery, Stop, stops};
use self::text::{describe, list};
pub use self::weaknesses::weaknesses;

/// The most findings in a diagnosis, and the most clues of one kind.
const MAX_FINDINGS: usize = 3;

/// A finding about the platform, with the component that it breaks.
type Cause = (Component, Finding);

/// The explanation of a failure.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct Diagnosis {
    /// The causes that the observations show. There may be none.
    pub findings: Vec<Finding>,
    /// Unusual observations, the most telling first. Empty if a finding has a fix.
    pub clues: Vec<String>,
    /// The observations that could not be collected.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_collected: Vec<String>,
}

impl Diagnosis {
    /// Whether a finding says what to change.
    pub fn has_remedy(&self) -> bool {
        self.findings.iter().any(|finding| finding.fix.is_some())
    }

    /// The findings and the clues, each line with a label.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::from_iter(
            self.findings
                .iter()
                .flat_map(|finding| finding.lines("cause")),
        );
        lines.extend(self.clues.iter().map(|clue| ("evidence", clue.clone())));
        if lines.is_empty() {
            lines.push(("cause", "no cause found".to_owned()));
        }
        lines.extend(
            self.not_collected
                .iter()
                .map(|gap| ("not seen", gap.clone())),
        );
        lines
    }
}

/// Looks for the cause of a failure that was noticed `at` this time of the run. Without a `symptom`,
/// everything that is broken counts.
pub fn diagnose(history: &History, symptom: Option<&Symptom>, at: Moment) -> Diagnosis {
    let case = Case::new(history, symptom, at);
    let mut diagnosis = Diagnosis {
        findings: causes(&case),
        ..Diagnosis::default()
    };
    diagnosis.findings.truncate(MAX_FINDINGS);
    if !diagnosis.has_remedy() {
        let differences = case.before.differences.iter().take(MAX_FINDINGS);
        diagnosis.clues = differences
            .map(describe)
            .chain(logs::unusual(&case))
            .collect();
        diagnosis.not_collected = gaps(&case);
    }
    diagnosis
}

fn causes(case: &Case<'_>) -> Vec<Finding> {
    // A split etcd comes first, because it also explains lost data.
    let mut findings = platform::etcd_split(case);
    if findings.is_empty() && case.is_about_availability() {
        findings = first_broken(confirmed::causes(case), platform::causes(case));
    }
    if findings.is_empty() {
        findings = workloads::causes(case);
    }
    if findings.is_empty() && case.is_about_availability() {
        findings = first_broken(confirmed::suspects(case), Vec::new());
    }
    findings
}

/// The findings about the earliest component, of which all later ones are victims. A prediction
/// names the faulty setting, so it replaces an observation about the same component.
fn first_broken(predicted: Vec<Cause>, observed: Vec<Cause>) -> Vec<Finding> {
    let first = predicted
        .iter()
        .chain(&observed)
        .map(|(component, _)| *component)
        .min();
    let is_first = |(component, _): &Cause| Some(*component) == first;
    let causes = if predicted.iter().any(is_first) {
        predicted
    } else {
        observed
    };
    causes
        .into_iter()
        .filter(is_first)
        .map(|(_, finding)| finding)
        .collect()
}

/// Describes what the snapshot after the failure lacks.
fn gaps(case: &Case<'_>) -> Vec<String> {
    let snapshot = &case.history.snapshot;
    let mut gaps = Vec::new();
    let incomplete = case.before.machines.keys().filter(|name| {
        let machine = snapshot.machines.get(*name);
        case.history.halted(name).is_none() && machine.is_none_or(|machine| machine.is_incomplete)
    });
    let incomplete = list(incomplete);
    if !incomplete.is_empty() {
        gaps.push(format!(
            "some logs and connections of {incomplete}, because the time was up"
        ));
    }
    // Every cluster has the Service `kubernetes`.
    if !snapshot.machines.is_empty() && snapshot.services.is_empty() {
        gaps.push("pods and Services, because no API server answered".to_owned());
    }
    gaps
}
