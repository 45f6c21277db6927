//! The report of a batch. [`Report`] holds the content, and the submodules render it as text,
//! Markdown and HTML.

mod html;
mod text;

use std::collections::BTreeSet;
use std::error::Error;
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use quorate_model::event::Verdict;
use quorate_model::gap::{self, Gap};
use quorate_model::{KubernetesVersion, stored};
use quorate_runner::results::Finished;
use schemars::JsonSchema;
use serde::Serialize;

use super::explore::Coverage;
use super::plan::{BatchKind, trials};
use super::results::Results;
use super::weakness;
use super::weakness::Weakness;
use quorate_reports::report::html::HTML_FILE;
use quorate_reports::report::{Summary, clients};

/// The format version. Increase it if older readers would misinterpret the file.
const SCHEMA: &str = "quorate-batch/1";
/// The subdirectory for the scenarios that an exploration generates.
pub(crate) const FOUND: &str = "found";
pub(crate) const JSON_FILE: &str = "report.json";

/// The combined result of a batch of runs.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Report {
    /// The format version: `quorate-batch/1`.
    pub schema: &'static str,
    /// The report's title.
    pub title: String,
    /// The number of runs per result, such as `4 runs: 3 passed, 1 error`.
    pub totals: String,
    /// The tested clusters, each with its Kubernetes version if known.
    pub clusters: Vec<String>,
    /// Notes on gaps, on skipped or incomplete runs, and on substituted versions.
    pub notes: Vec<String>,
    /// The parts, runs and scenarios that the batch failed to cover.
    pub gaps: Vec<Gap>,
    /// The weaknesses found, most urgent first. Absent for explorations.
    pub weaknesses: Option<Vec<Weakness>>,
    /// The coverage and results of an exploration.
    pub coverage: Option<Coverage>,
    /// The runs, ordered by verdict: failed, error, interrupted, passed.
    pub rows: Vec<Row>,
}

/// One run of the batch.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Row {
    /// The run ID.
    pub run: String,
    /// The name of the scenario.
    pub name: String,
    /// The verdict after applying `known-failure`.
    pub verdict: Verdict,
    /// The verdict's name, or `known failure` or `unexpected pass`.
    pub result: &'static str,
    /// The failure message. Empty if the run passed.
    pub reason: String,
    /// The URL of the run's report, relative to this report.
    pub link: String,
    /// The outages and errors, one line per client.
    pub clients: Vec<String>,
}

impl Report {
    /// Computes the report. Links are relative to `base`, which must be an absolute path.
    pub fn of(results: &Results, base: &Path) -> Self {
        let plan = &quorate_model::secret::masked(&results.plan);
        let done = &results.done[..];
        let mut rows: Vec<Row> = results.runs().map(|run| Row::of(run, base)).collect();
        rows.sort_by_key(|row| {
            let rank = [Verdict::Failed, Verdict::Error, Verdict::Interrupted];
            let rank = rank.iter().position(|verdict| *verdict == row.verdict);
            rank.unwrap_or(usize::MAX)
        });
        let runs: Vec<&Summary> = done.iter().map(|task| &task.run.summary).collect();
        let mut report = Self {
            schema: SCHEMA,
            title: String::new(),
            totals: format_totals(&runs),
            clusters: cluster_names(&runs),
            notes: notes(results, &plan.skipped),
            gaps: results.gaps(),
            weaknesses: None,
            coverage: None,
            rows,
        };
        if report.gaps.iter().any(Gap::is_open) {
            report.totals += ", but the batch is incomplete";
        }
        match &plan.kind {
            BatchKind::List(_) => {
                report.title = "Weaknesses by priority".to_owned();
                report.weaknesses = Some(weakness::ranked(&runs));
            }
            BatchKind::Explore(exploration) => {
                report.title = "Exploration results".to_owned();
                report.coverage = Some(exploration.coverage(&trials(done)));
            }
        }
        report
    }

    /// Serializes the report as JSON.
    pub fn json(&self) -> serde_json::Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    /// Writes the report to `directory` in all formats, along with any generated scenarios.
    pub fn write(&self, directory: &Path) -> Result<(), Box<dyn Error>> {
        stored::replace(&directory.join(HTML_FILE), self.html()?)?;
        stored::replace(&directory.join(JSON_FILE), self.json()?)?;
        stored::replace(&directory.join("report.md"), self.markdown())?;
        for finding in self.coverage.iter().flat_map(|coverage| &coverage.findings) {
            std::fs::create_dir_all(directory.join(FOUND))?;
            stored::replace(
                &directory.join(finding_path(&finding.name)),
                &finding.scenario,
            )?;
        }
        Ok(())
    }

    /// Returns the paths of the generated scenarios, relative to the report.
    pub(crate) fn finding_paths(&self) -> Vec<String> {
        let findings = self.coverage.iter().flat_map(|coverage| &coverage.findings);
        findings
            .map(|finding| finding_path(&finding.name))
            .collect()
    }

    /// Returns the message for a report without weaknesses or findings.
    fn nothing_found(&self) -> &'static str {
        let has_verdict = |row: &Row| matches!(row.verdict, Verdict::Passed | Verdict::Failed);
        if !self.rows.iter().any(has_verdict) {
            "No run passed or failed, so the cluster was not evaluated."
        } else if self.coverage.is_some() {
            "No schedule failed."
        } else {
            "No weaknesses were detected in these runs."
        }
    }
}

/// Returns the path of a finding's scenario, relative to the report.
fn finding_path(name: &str) -> String {
    format!("{FOUND}/{name}.yaml")
}

impl Row {
    fn of(run: &Finished, base: &Path) -> Self {
        let summary = &run.summary;
        Self {
            run: summary.run.id.clone(),
            name: summary.run.scenario.clone(),
            verdict: summary.effective_verdict(),
            result: summary.headline(),
            reason: summary.failure_reason().to_owned(),
            link: relative_url(base, &run.directory.join(HTML_FILE)),
            clients: clients::client_results(summary),
        }
    }
}

/// Returns the URL of `file` relative to the directory `base`.
fn relative_url(base: &Path, file: &Path) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'/');
    let path = pathdiff::diff_paths(file, base).unwrap_or_else(|| file.to_owned());
    percent_encode(path.as_os_str().as_encoded_bytes(), ESCAPED).to_string()
}

fn format_totals(runs: &[&Summary]) -> String {
    let results = runs
        .iter()
        .map(|run| (run.effective_verdict().exit_code(), run.headline()));
    let mut results: Vec<_> = results.collect();
    results.sort_unstable();
    let counts: Vec<String> = results
        .chunk_by(PartialEq::eq)
        .map(|same| format!("{} {}", same.len(), same[0].1))
        .collect();
    match runs.len() {
        0 => "no runs".to_owned(),
        1 => format!("1 run: {}", counts[0]),
        runs => format!("{runs} runs: {}", counts.join(", ")),
    }
}

fn cluster_names(runs: &[&Summary]) -> Vec<String> {
    let cluster = |run: &&Summary| {
        let name = run.run.cluster.as_ref().or(run.settings.get("topology"))?;
        let kubernetes = run
            .artifacts
            .iter()
            .find(|artifact| artifact.name == "kubernetes");
        let version = kubernetes.map(|artifact| format!(" with Kubernetes {}", artifact.version));
        Some(name.clone() + &version.unwrap_or_default())
    };
    let names: BTreeSet<String> = runs.iter().filter_map(cluster).collect();
    names.into_iter().collect()
}

fn notes(results: &Results, skipped: &[String]) -> Vec<String> {
    let mut notes = results.notes.clone();
    let gaps = results.gaps();
    notes.extend(gap::explain(&gaps));
    notes.extend(
        gaps.iter()
            .filter(|gap| !gap.is_open())
            .map(|gap| format!("Accepted {gap}.")),
    );
    if results
        .runs()
        .any(|run| run.summary.verdict == Verdict::Error && !run.summary.is_evaluated())
    {
        notes.push(
            "Runs that ended with an error did not evaluate the cluster. See their reports for details."
                .to_owned(),
        );
    }
    let summaries = results.runs().map(|run| &run.summary);
    let substitutes: BTreeSet<String> = summaries
        .filter_map(quorate_reports::report::versions::note)
        .collect();
    notes.extend(
        substitutes
            .iter()
            .map(|note| format!("The requested versions were not used: {note}.")),
    );
    for version in untested_versions(results) {
        notes.push(format!(
            "Kubernetes {version} is untested: it is newer than any release that Quorate knows."
        ));
    }
    notes.extend(skipped.iter().map(|reason| format!("Skipped {reason}.")));
    notes
}

fn untested_versions(results: &Results) -> BTreeSet<String> {
    let artifacts = results.runs().flat_map(|run| &run.summary.artifacts);
    artifacts
        .filter(|artifact| matches!(&*artifact.name, "kubernetes" | "kubernetes-upgrade"))
        .filter_map(|artifact| artifact.version.parse::<KubernetesVersion>().ok())
        .filter(|version| !version.release.is_known())
        .map(|version| version.to_string())
        .collect()
}
