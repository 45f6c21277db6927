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
pub mod logs;
mod machines;
mod services;
mod stops;
mod waits;
mod weaknesses;

use quorate_model::Moment;
use quorate_model::history::History;
use quorate_model::snapshot::{MachineSnapshot, Snapshot};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::case::Case;
pub use self::finding::Finding;
pub use self::stops::{Recovery, Stop, stops};
pub use self::waits::{ApiOutage, Wait, api_outages};
pub use self::weaknesses::weaknesses;

/// The most findings in a diagnosis.
pub const MOST_FINDINGS: usize = 3;

/// The links of the platform, the lowest first. One that is broken breaks those above it.
const PLATFORM: [fn(&Case<'_>) -> Vec<Finding>; 7] = [
    machines::not_restored,
    control_plane::etcd,
    callers::of_the_platform,
    balancer::in_the_way,
    control_plane::controllers,
    machines::without_routes,
    services::leading_to_lost_machines,
];

/// Why something does not work.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case")]
pub struct Diagnosis {
    /// The causes that the evidence shows. There may be none.
    pub findings: Vec<Finding>,
    /// Without a finding: errors that began after the fault, and that a healthy failover does not log.
    pub new_errors: Vec<String>,
    /// The running machines whose state could not be read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unread: Vec<String>,
}

impl Diagnosis {
    /// Its lines, each with a label.
    pub fn lines(&self) -> Vec<(&'static str, String)> {
        let mut lines = Vec::from_iter(self.findings.iter().flat_map(|it| it.lines("because")));
        if lines.is_empty() {
            lines.push(("because", "no cause found".to_owned()));
        }
        if !self.unread.is_empty() {
            let machines = finding::list(&self.unread);
            lines.push(("not seen", format!("{machines} did not answer in time, so only the settings from before the first fault are known")));
        }
        lines.extend(self.new_errors.iter().map(|it| ("new in logs", it.clone())));
        lines
    }
}

/// Looks for the cause of a failure that was noticed `at` this time of the run. `symptom` says what was
/// expected and what happened instead. Without one, all that is broken counts.
pub fn diagnose(history: &History, symptom: Option<&str>, at: Moment) -> Diagnosis {
    // A machine that has not answered in time probably has the files that it had before the first fault.
    let mut snapshot = Snapshot::clone(&history.snapshot);
    let mut unread = Vec::new();
    for (name, before) in &history.first_snapshot.machines {
        if !snapshot.machines.contains_key(name) && history.halted(name).is_none() {
            let machine = MachineSnapshot {
                files: before.files.clone(),
                ..MachineSnapshot::default()
            };
            snapshot.machines.insert(name.clone(), machine);
            unread.push(name.clone());
        }
    }
    let case = Case::new(history, &snapshot, symptom, at);
    let mut findings = Vec::new();
    if case.is_about_availability() {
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
    let new_errors = if findings.is_empty() {
        logs::unusual(&case)
    } else {
        Vec::new()
    };
    Diagnosis {
        findings,
        new_errors,
        unread,
    }
}
