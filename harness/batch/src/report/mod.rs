//! The page of a batch. [`Report`] has all of its content, and the submodules write that as text,
//! Markdown and HTML.

mod html;
mod text;

use std::collections::BTreeSet;
use std::error::Error;
use std::path::Path;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use quorate_model::event::Verdict;
use schemars::JsonSchema;
use serde::Serialize;

use super::explore::Coverage;
use super::plan::{BatchKind, CompletedTask, Plan, Task, by_variant, trials};
use super::results::Results;
use super::variants::VariantComparison;
use super::weakness;
use super::weakness::Weakness;
use quorate_reports::report::html::HTML_FILE;
use quorate_reports::report::{Summary, clients};

/// The version of the format. It changes if readers of the old version would misread the new one.
const SCHEMA: &str = "quorate-batch/1";
/// The directory for the scenarios that an exploration has found, beside the page.
const FOUND: &str = "found";

/// What a batch of runs shows.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Report {
    /// `quorate-batch/1`.
    pub schema: &'static str,
    /// The question that it answers.
    pub title: String,
    /// How many runs had which result.
    pub totals: String,
    /// The clusters that were tested, each with its version of Kubernetes if that is known.
    pub clusters: Vec<String>,
    /// What the runs do not cover.
    pub notes: Vec<String>,
    /// What to fix, the most urgent first. Absent for variants and explorations.
    pub weaknesses: Option<Vec<Weakness>>,
    /// The comparison of variants.
    pub comparison: Option<VariantComparison>,
    /// What an exploration has tried and found.
    pub coverage: Option<Coverage>,
    /// The runs: failed ones first, then broken ones, then the rest.
    pub rows: Vec<Row>,
}

/// A run.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Row {
    /// Its id.
    pub run: String,
    /// Its scenario or its variant.
    pub name: String,
    /// The verdict that it counts as.
    pub verdict: Verdict,
    /// Its result in a word or two.
    pub result: &'static str,
    /// Why it did not pass. Empty if it passed.
    pub reason: String,
    /// The path of its report, relative to the page.
    pub link: String,
    /// The outages and errors of its clients, one sentence each.
    pub clients: Vec<String>,
}

impl Report {
    /// Computes the report. `base` is the absolute path of the directory that links start from.
    pub fn of(results: &Results, base: &Path) -> Self {
        let plan = &quorate_model::secret::masked(&results.plan);
        let done = &results.done[..];
        let mut rows: Vec<Row> = done.iter().map(|it| Row::of(plan, it, base)).collect();
        rows.sort_by_key(|row| {
            let rank = [Verdict::Failed, Verdict::Error, Verdict::Interrupted];
            let rank = rank.iter().position(|it| *it == row.verdict);
            rank.unwrap_or(usize::MAX)
        });
        let runs: Vec<&Summary> = done.iter().map(|it| &it.run.summary).collect();
        let mut report = Self {
            schema: SCHEMA,
            title: String::new(),
            totals: totals(&runs),
            clusters: clusters(&runs),
            notes: notes(results, &plan.skipped),
            weaknesses: None,
            comparison: None,
            coverage: None,
            rows,
        };
        match &plan.kind {
            BatchKind::List(_) => {
                report.title = "What should I fix first?".to_owned();
                report.weaknesses = Some(weakness::ranked(&runs));
            }
            BatchKind::Variants(variants) => {
                report.title = format!("Which variant is better in {}?", variants.scenario);
                report.comparison = Some(variants.comparison(&by_variant(variants, done)));
            }
            BatchKind::Explore(exploration) => {
                report.title = "Which faults does the cluster not survive?".to_owned();
                report.coverage = Some(exploration.coverage(&trials(done)));
            }
        }
        report
    }

    /// The page for programs.
    pub fn json(&self) -> serde_json::Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    /// Writes it into a directory in all formats, with the scenarios that were found.
    pub fn write(&self, directory: &Path) -> Result<(), Box<dyn Error>> {
        std::fs::write(directory.join(HTML_FILE), self.html()?)?;
        std::fs::write(directory.join("report.json"), self.json()?)?;
        std::fs::write(directory.join("report.md"), self.markdown())?;
        for finding in self.coverage.iter().flat_map(|it| &it.findings) {
            std::fs::create_dir_all(directory.join(FOUND))?;
            std::fs::write(directory.join(file_of(&finding.name)), &finding.scenario)?;
        }
        Ok(())
    }

    /// Deletes the scenarios that an earlier page of the same batch had. They may have shrunk.
    pub(crate) fn forget_findings(directory: &Path) -> std::io::Result<()> {
        match std::fs::remove_dir_all(directory.join(FOUND)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// What to say instead of weaknesses or findings.
    fn nothing_found(&self) -> &'static str {
        let has_verdict = |row: &Row| matches!(row.verdict, Verdict::Passed | Verdict::Failed);
        if !self.rows.iter().any(has_verdict) {
            "No run has a verdict, so nothing is known about the cluster."
        } else if self.coverage.is_some() {
            "No schedule has failed."
        } else {
            "These runs show none of the weaknesses that Quorate can recognize."
        }
    }
}

/// The file of a finding, relative to the page.
fn file_of(name: &str) -> String {
    format!("{FOUND}/{name}.yaml")
}

impl Row {
    fn of(plan: &Plan, CompletedTask { task, run }: &CompletedTask, base: &Path) -> Self {
        let summary = &run.summary;
        let variant = match task {
            Task::Variant(index) => plan.variant(*index),
            Task::Listed | Task::Schedule(_) => None,
        };
        Self {
            run: summary.run.id.clone(),
            name: variant.unwrap_or(&summary.run.scenario).to_owned(),
            verdict: summary.effective_verdict(),
            result: summary.headline(),
            reason: summary.failure_reason().to_owned(),
            link: link(base, &run.directory.join(HTML_FILE)),
            clients: clients::client_results(summary),
        }
    }
}

/// A relative URL from a directory to a file.
fn link(base: &Path, file: &Path) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'/');
    let path = pathdiff::diff_paths(file, base).unwrap_or_else(|| file.to_owned());
    percent_encode(path.as_os_str().as_encoded_bytes(), ESCAPED).to_string()
}

fn totals(runs: &[&Summary]) -> String {
    let results = runs
        .iter()
        .map(|it| (it.effective_verdict().exit_code(), it.headline()));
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

fn clusters(runs: &[&Summary]) -> Vec<String> {
    let cluster = |run: &&Summary| {
        let name = run.run.cluster.as_ref().or(run.settings.get("topology"))?;
        let kubernetes = run.artifacts.iter().find(|it| it.name == "kubernetes");
        let version = kubernetes.map(|it| format!(" with Kubernetes {}", it.version));
        Some(name.clone() + &version.unwrap_or_default())
    };
    let all: BTreeSet<String> = runs.iter().filter_map(cluster).collect();
    all.into_iter().collect()
}

fn notes(results: &Results, skipped: &[String]) -> Vec<String> {
    let mut notes = results.notes.clone();
    let mut missing = results.missing();
    if let count @ 1.. = missing.len() {
        let all = results.plan.runs().unwrap_or(count);
        missing.dedup();
        let missing = missing.join(", ");
        notes.push(format!("{count} of {all} runs are missing: {missing}."));
    }
    if results
        .runs()
        .any(|run| run.summary.verdict == Verdict::Error)
    {
        notes.push(
            "Broken runs say nothing about the cluster. Their reports say what went wrong."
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
            .map(|it| format!("Other versions than you asked for: {it}.")),
    );
    notes.extend(skipped.iter().map(|reason| format!("Skipped {reason}.")));
    notes
}
