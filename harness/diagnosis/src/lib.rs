//! Says why a run has failed, and what else has stopped. This reads only stored evidence, and never
//! changes a verdict.
//!
//! [`diagnose`] follows what a cluster needs from the bottom up. Each module looks at one link, and
//! reports a finding only if it can show that this link is broken. [`weaknesses()`] asks the same links
//! about a run that has passed.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

mod applications;
mod balancer;
mod callers;
mod case;
mod control_plane;
mod finding;
mod firewall;
pub mod logs;
mod machines;
pub mod predict;
mod requests;
mod services;
mod stalls;
mod stops;
#[cfg(test)]
mod tests;
mod weaknesses;

use quorate_model::history::History;
use quorate_model::snapshot::{MachineSnapshot, Snapshot};
use quorate_model::{Moment, Symptom};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::case::Case;

use self::finding::list;
pub use self::finding::{Finding, FindingKind};
pub use self::stops::{Recovery, Stop, stops};
pub use self::weaknesses::weaknesses;

/// The most findings in a diagnosis.
pub const MOST_FINDINGS: usize = 3;

/// The links of the platform, the lowest first. One that is broken breaks those above it.
const PLATFORM: [fn(&Case<'_>) -> Vec<Finding>; 11] = [
    machines::not_restored,
    machines::stopped_together,
    firewall::in_the_way,
    control_plane::etcd,
    callers::of_the_platform,
    balancer::in_the_way,
    stalls::behind_violation,
    control_plane::controllers,
    machines::without_routes,
    firewall::new_since_boot,
    services::leading_to_lost_machines,
];

/// Why something does not work.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct Diagnosis {
    /// The causes that the evidence shows. There may be none.
    pub findings: Vec<Finding>,
    /// Without a remedy: programs that keep calling a lost machine, and do not in a healthy failover.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<String>,
    /// Without a remedy: the settings that were not the same on all machines of one role.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<String>,
    /// Without a remedy: what else is unusual on the machines without a fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub also_seen: Vec<String>,
    /// Without a remedy: errors that began after the fault, and that a healthy failover does not log.
    pub new_errors: Vec<String>,
    /// The evidence that could not be read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_seen: Vec<String>,
}

impl Diagnosis {
    /// Whether a finding says what to change.
    pub fn has_remedy(&self) -> bool {
        self.findings.iter().any(|it| it.change.is_some())
    }

    /// Its lines, each with a label.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::from_iter(self.findings.iter().flat_map(|it| it.lines("because")));
        if lines.is_empty() {
            lines.push(("because", "no cause found".to_owned()));
        }
        for (label, texts) in [
            ("not seen", &self.not_seen),
            ("differs", &self.differences),
            ("also seen", &self.also_seen),
            ("calls", &self.calls),
            ("new in logs", &self.new_errors),
        ] {
            lines.extend(texts.iter().map(|it| (label, it.clone())));
        }
        lines
    }
}

/// Looks for the cause of a failure that was noticed `at` this time of the run. Without a `symptom`, all
/// that is broken counts.
pub fn diagnose(history: &History, symptom: Option<&Symptom>, at: Moment) -> Diagnosis {
    // A machine that has not answered in time probably has the files that it had before the first fault.
    let mut snapshot = Snapshot::clone(&history.snapshot);
    let mut silent = Vec::new();
    for (name, before) in &history.first_snapshot.machines {
        if !snapshot.machines.contains_key(name) && history.halted(name).is_none() {
            let machine = MachineSnapshot {
                files: before.files.clone(),
                ..MachineSnapshot::default()
            };
            snapshot.machines.insert(name.clone(), machine);
            silent.push(name);
        }
    }
    let case = Case::new(history, &snapshot, symptom, at);
    // A split etcd comes first, because it also explains lost data.
    let mut findings = control_plane::etcd_on_its_own(&case);
    if findings.is_empty() && case.is_about_availability() {
        let mut links = PLATFORM.iter().map(|link| link(&case));
        findings = links.find(|it| !it.is_empty()).unwrap_or_default();
        if findings.is_empty() {
            findings = [
                applications::without_pods(&case),
                callers::of_applications(&case),
            ]
            .concat();
        }
    }
    findings.truncate(MOST_FINDINGS);
    let mut diagnosis = Diagnosis {
        findings,
        ..Diagnosis::default()
    };
    if !silent.is_empty() {
        diagnosis.not_seen.push(format!(
            "{} did not answer in time, so only the settings from before the first fault are known",
            list(silent)
        ));
    }
    if !diagnosis.has_remedy() {
        diagnosis.not_seen.extend(gaps(&history.snapshot));
        diagnosis.differences = machines::differences(&case);
        diagnosis.also_seen = machines::oddities(&case);
        diagnosis.calls = callers::unusual(&case);
        diagnosis.new_errors = logs::unusual(&case);
    }
    diagnosis
}

/// What a snapshot lacks, apart from whole machines.
fn gaps(snapshot: &Snapshot) -> Vec<String> {
    let mut gaps = Vec::new();
    let slow = snapshot.machines.iter().filter(|(_, it)| it.is_incomplete);
    let slow = list(slow.map(|(name, _)| name));
    if !slow.is_empty() {
        gaps.push(format!(
            "some logs and connections of {slow}, because the time was up"
        ));
    }
    // Every cluster has the Service `kubernetes`.
    if !snapshot.machines.is_empty() && snapshot.services.is_empty() {
        gaps.push("pods and Services, because no API server answered".to_owned());
    }
    gaps
}
