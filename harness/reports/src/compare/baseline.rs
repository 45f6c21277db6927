//! Baseline files, which store the metrics of several runs of one scenario as YAML.
//!
//! Users check baselines into version control and may edit the tolerances by hand.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use indexmap::IndexMap;
use quorate_model::comparison::{Difference, MIN_BASELINE_RUNS, is_platform};
use quorate_model::event::Verdict;
use quorate_model::problem::Problem;
use quorate_model::{KubernetesVersion, source, stored};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_saphyr::FlowSeq;

use super::faults::{self, Faults};
pub use super::metric::{BaselineEntry, Tolerance, WorseDirection};
use super::{comments, metric};
use crate::report::Summary;
use crate::report::rounds::Round;

/// The file format version. Increase it if older readers would misinterpret the file, or if a
/// metric's definition changes. Samples cannot be converted, so new runs are measured in the way
/// that the baseline's format defines.
pub const FORMAT: u32 = 3;

const RECORD: &str = "record a baseline with `quorate run SCENARIO --save-baseline DIRECTORY`";

const FILE_HEADER: &str = "# Metrics of earlier runs, used by `quorate compare` and `quorate run --baseline`.\n\
                    # You may edit `allow` and `worse`; saving again keeps them, and your comments.\n";

/// The metrics of several runs of one scenario, used to detect regressions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Baseline {
    /// The file format version.
    pub quorate_baseline: u32,
    /// The scenario name.
    pub scenario: String,
    /// The settings and versions that all runs have in common.
    pub environment: BTreeMap<String, String>,
    /// The run IDs, in the same order as each metric's samples.
    pub runs: Vec<String>,
    /// The metrics, keyed by ID.
    pub metrics: IndexMap<String, BaselineEntry>,
    /// The faults that the first run injected, by role. Totals are compared only if they are equal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub injected: Vec<String>,
    /// The worst impact of each fault in any run, which `quorate compare` shows.
    #[serde(default, skip_serializing_if = "IndexMap::is_empty")]
    pub faults: Faults,
}

impl Baseline {
    /// Returns the baseline file for a scenario: `path/SCENARIO.yaml` if `path` is a directory, and
    /// otherwise `path` itself.
    pub fn file(path: &Path, scenario: &str) -> PathBuf {
        if path.is_dir() {
            Self::file_in(path, scenario)
        } else {
            path.to_owned()
        }
    }

    /// Returns a scenario's file in a directory of baselines, which need not exist yet.
    pub fn file_in(directory: &Path, scenario: &str) -> PathBuf {
        directory.join(format!("{scenario}.yaml"))
    }

    /// Builds a baseline from the runs that passed. Other runs are excluded, because they ended
    /// early.
    ///
    /// # Errors
    /// Fails if no run passed, or if the runs differ in scenario, settings or versions.
    pub fn of<'a>(
        runs: impl IntoIterator<Item = &'a Summary>,
        format: u32,
    ) -> Result<Self, String> {
        Self::combined(
            runs.into_iter()
                .filter(|run| run.verdict == Verdict::Passed)
                .map(|run| Self::of_run(run, format)),
        )
    }

    /// Builds a baseline from a single run, regardless of its verdict.
    pub fn of_run(summary: &Summary, format: u32) -> Self {
        let mut environment = summary.settings.clone();
        environment.insert("quorate".to_owned(), summary.run.version.clone());
        environment.extend(
            summary
                .provider
                .iter()
                .map(|provider| ("provider".to_owned(), provider.name.clone())),
        );
        environment.extend(
            summary
                .artifacts
                .iter()
                .map(|artifact| (artifact.name.clone(), artifact.version.clone())),
        );
        let scenario = summary.run.scenario.clone();
        let runs = vec![summary.run.id.clone()];
        let reached = summary.rounds.iter().filter(|round| round.start.is_some());
        let mut injected = Vec::from_iter(reached.map(Round::kind));
        injected.sort();
        Self {
            quorate_baseline: format,
            scenario,
            environment,
            runs,
            metrics: metric::of(summary, format),
            injected,
            faults: faults::of(&summary.rounds),
        }
    }

    /// Merges the baselines of single runs. A run that is given twice counts once.
    ///
    /// # Errors
    /// Fails if there is none, or if they differ in scenario, settings or versions.
    pub fn combined(mut runs: impl Iterator<Item = Self>) -> Result<Self, String> {
        let mut merged = runs.next().ok_or_else(|| {
            Problem::new(
                "none of these runs passed, so there is nothing to compare",
                "choose runs that passed. To let a run pass despite a known outage, add \
                 `outage:MACHINE` or `outage:NAMESPACE/STATEFULSET` to the scenario's `accept`",
            )
        })?;
        for run in runs {
            if let Some(difference) = merged.differences(&run).first() {
                let one = &merged.runs[0];
                let other = &run.runs[0];
                let fix = "choose runs of the same scenario with the same settings";
                return Err(Problem::new(
                    format!("cannot combine runs {one} and {other}: {difference}"),
                    fix,
                )
                .into());
            }
            if !merged.runs.contains(&run.runs[0]) {
                merged.add(&run);
            }
        }
        merged.mark_noisy(|_| true);
        Ok(merged)
    }

    /// Decides which of the metrics that `may_be` selects are noisy.
    pub(super) fn mark_noisy(&mut self, may_be: fn(&str) -> bool) {
        for (id, entry) in &mut self.metrics {
            entry.noisy = may_be(id) && entry.is_noisy(id);
        }
    }

    /// Returns the Kubernetes version of the runs, and the one that they upgraded to, if any.
    pub fn kubernetes(&self) -> [Option<KubernetesVersion>; 2] {
        ["kubernetes", "kubernetes-upgrade"].map(|name| self.environment.get(name)?.parse().ok())
    }

    /// Fails if the runs are too few to judge others.
    pub fn require_enough_runs(&self) -> Result<(), Problem> {
        let runs = self.runs.len();
        if runs >= MIN_BASELINE_RUNS {
            return Ok(());
        }
        let problem = format!(
            "a baseline needs {MIN_BASELINE_RUNS} runs that passed, but this one has {runs}"
        );
        Err(Problem::new(problem, RECORD))
    }

    /// Appends the runs of `other`. For metrics that both have, this baseline's tolerances are
    /// kept.
    pub fn add(&mut self, other: &Self) {
        let runs = self.runs.len();
        self.runs.extend_from_slice(&other.runs);
        faults::merge(&mut self.faults, &other.faults);
        for (id, entry) in &other.metrics {
            let new = || BaselineEntry {
                samples: FlowSeq(vec![None; runs]),
                ..entry.clone()
            };
            let samples = &mut self.metrics.entry(id.clone()).or_insert_with(new).samples.0;
            samples.extend_from_slice(&entry.samples.0);
        }
        self.metrics
            .values_mut()
            .for_each(|entry| entry.samples.0.resize(self.runs.len(), None));
    }

    /// Returns the differences between two baselines: the scenario first, then settings by name.
    pub fn differences(&self, other: &Self) -> Vec<Difference> {
        let scenarios = ("scenario", Some(&self.scenario), Some(&other.scenario));
        let names: BTreeSet<&String> = self
            .environment
            .keys()
            .chain(other.environment.keys())
            .collect();
        let settings = names.into_iter().map(|name| {
            (
                name.as_str(),
                self.environment.get(name),
                other.environment.get(name),
            )
        });
        let different = std::iter::once(scenarios)
            .chain(settings)
            .filter(|(_, before, after)| before != after);
        different
            .map(|(name, before, after)| Difference {
                setting: name.to_owned(),
                before: before.cloned(),
                after: after.cloned(),
            })
            .collect()
    }

    /// Adopts the tolerances of `other`, to preserve a user's edits. A metric that these runs lack
    /// stays without samples, because later runs may have it again.
    #[must_use]
    fn with_tolerances_of(mut self, other: &Self) -> Self {
        for (id, old) in &other.metrics {
            if metric::is_own_timing(id) {
                continue;
            }
            let samples = match self.metrics.get(id) {
                Some(entry) => entry.samples.clone(),
                None => FlowSeq(vec![None; self.runs.len()]),
            };
            self.metrics
                .insert(id.clone(), BaselineEntry { samples, ..*old });
        }
        self.mark_noisy(|_| true);
        self
    }

    /// Reads a baseline file. Fails if the file is unreadable, malformed or of a newer format.
    pub fn read(path: &Path) -> Result<Self, String> {
        Self::parse(&read_text(path)?).map_err(|error| match error {
            ParseError::Newer(format) => {
                let problem = stored::newer_format(format as usize, FORMAT as usize);
                unusable(path, &problem, "upgrade Quorate on this host")
            }
            // Saving keeps the tolerances of an existing file, so it refuses an invalid one.
            ParseError::Invalid(problem) => {
                let fix = format!("correct the file, or delete it and {RECORD}");
                unusable(path, &problem, &fix)
            }
        })
    }

    /// Writes the baseline to `path`, keeping the tolerances and comments of a baseline that is
    /// already there. Returns a message that describes the file.
    ///
    /// # Errors
    /// Fails if the runs are too few, or if the file cannot be written or is not a baseline of the
    /// same scenario.
    pub fn save(mut self, path: &Path) -> Result<String, String> {
        self.require_enough_runs()?;
        let text = if path.exists() {
            let existing = Self::read(path)?;
            if existing.scenario != self.scenario {
                let problem = format!(
                    "{} is a baseline for scenario {}, but the runs are of {}",
                    path.display(),
                    existing.scenario,
                    self.scenario
                );
                return Err(Problem::new(problem, "save the baseline to a different file").into());
            }
            let old = read_text(path)?;
            self = self.with_tolerances_of(&existing);
            self.yaml()
                .and_then(|new| comments::carry_over(&old, &new).map_err(|error| error.to_string()))
        } else {
            self.text()
        };
        let text = text.map_err(|problem| file_error(path, &problem))?;
        let directory = path.parent().map_or(Ok(()), std::fs::create_dir_all);
        directory
            .and_then(|()| stored::replace(path, text))
            .map_err(|error| file_error(path, &error.to_string()))?;
        let mut message = format!(
            "saved {}: {} metrics from {} runs of {}",
            path.display(),
            self.metrics.len(),
            self.runs.len(),
            self.scenario
        );
        let noisy = self.metrics.iter().filter(|(_, entry)| entry.noisy);
        let noisy = Vec::from_iter(noisy.map(|(id, _)| id.as_str()));
        if !noisy.is_empty() {
            message += "\n  These metrics vary by more than their tolerance, so they are unguarded against a \
                        slowdown that spares some runs:\n    ";
            message += &noisy.join("\n    ");
        }
        Ok(message)
    }

    fn yaml(&self) -> Result<String, String> {
        serde_saphyr::to_string(self).map_err(|error| error.to_string())
    }

    fn text(&self) -> Result<String, String> {
        Ok(format!("{FILE_HEADER}{}", self.yaml()?))
    }

    fn parse(text: &str) -> Result<Self, ParseError> {
        /// A newer format may have keys that this version would report as mistakes.
        #[derive(Deserialize)]
        #[serde(rename_all = "kebab-case")]
        struct Numbered {
            quorate_baseline: u32,
        }
        let format = deserialize::<Numbered>(text)?.quorate_baseline;
        if format > FORMAT {
            return Err(ParseError::Newer(format));
        }
        if format == 0 {
            return Err(ParseError::Invalid("there is no format 0".to_owned()));
        }
        let mut baseline: Self = deserialize(text)?;
        for (id, entry) in &baseline.metrics {
            check_entry(id, entry, baseline.runs.len()).map_err(ParseError::Invalid)?;
        }
        // Nobody was told of these files' noisy metrics, so those of applications stay guarded.
        if format < 3 {
            baseline.mark_noisy(is_platform);
        }
        Ok(baseline)
    }
}

/// Why a text cannot be used as a baseline.
#[derive(Debug)]
enum ParseError {
    /// It has this format, which a later version of Quorate defines.
    Newer(u32),
    Invalid(String),
}

/// Fails unless the metric has one sample per run, and only numbers that can be compared.
fn check_entry(id: &str, entry: &BaselineEntry, runs: usize) -> Result<(), String> {
    let samples = &entry.samples.0;
    if samples.len() != runs {
        return Err(format!(
            "{id} has {} samples for {runs} runs",
            samples.len()
        ));
    }
    let tolerances = [
        ("percent", entry.allow.percent),
        ("at-least", entry.allow.at_least),
    ];
    let samples = samples.iter().flatten().map(|value| ("samples", *value));
    for (key, value) in samples.chain(tolerances) {
        if !value.is_finite() || value < 0.0 {
            return Err(format!(
                "{id} has {value} in `{key}`, but needs a finite number of 0 or more"
            ));
        }
    }
    Ok(())
}

fn deserialize<T: DeserializeOwned>(text: &str) -> Result<T, ParseError> {
    let options = serde_saphyr::options! { coerce_quoted_scalars: true };
    serde_saphyr::from_str_with_options(text, options)
        .map_err(|error| ParseError::Invalid(error.without_snippet().to_string()))
}

fn read_text(path: &Path) -> Result<String, String> {
    std::fs::read(path)
        .and_then(|bytes| Ok(source::decode(&bytes)?.into_owned()))
        .map_err(|error| file_error(path, &error.to_string()))
}

fn file_error(path: &Path, problem: &str) -> String {
    unusable(path, problem, &format!("check the file, or {RECORD}"))
}

fn unusable(path: &Path, problem: &str, fix: &str) -> String {
    Problem::new(
        format!("cannot use the baseline {}: {problem}", path.display()),
        fix,
    )
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::testing;

    fn baseline() -> Baseline {
        testing::baseline(&[72.0, 71.25, 74.1], 1)
    }

    #[test]
    fn baseline_round_trips() {
        let mut baseline = baseline();
        baseline.metrics[0].samples.0[1] = None;
        let text = baseline.text().unwrap();
        assert_eq!(Baseline::parse(&text).unwrap(), baseline);
        insta::assert_snapshot!(text);
    }

    #[test]
    fn numbers_may_be_quoted() {
        let text = baseline().text().unwrap();
        let quoted = text.replacen("71.25", "\"71.25\"", 1);
        assert_ne!(quoted, text);
        assert_eq!(Baseline::parse(&quoted).unwrap(), baseline());
    }

    #[test]
    fn with_tolerances_of_preserves_edits() {
        let mut old = baseline();
        old.metrics[0].allow = Tolerance {
            percent: 99.0,
            at_least: 9.0,
        };
        old.metrics[0].worse = WorseDirection::Lower;
        let new = testing::baseline(&[1.0, 2.0], 2).with_tolerances_of(&old);
        assert_eq!(
            (new.metrics[0].allow, new.metrics[0].worse),
            (old.metrics[0].allow, WorseDirection::Lower)
        );
        assert_eq!(new.metrics[0].samples.0, [Some(1.0), Some(2.0)]);

        let other = testing::of_rows(&["other"], &[vec![1.0]], 2).with_tolerances_of(&old);
        let kept = &other.metrics["time-to-healthy"];
        assert_eq!(
            (kept.allow, &kept.samples.0[..]),
            (old.metrics[0].allow, &[None][..])
        );
    }

    #[test]
    fn combined_rejects_runs_with_different_settings() {
        let one = testing::baseline(&[1.0], 1);
        let mut other = testing::baseline(&[2.0], 2);
        let combined =
            |other: &Baseline| Baseline::combined([one.clone(), other.clone()].into_iter());
        assert_eq!(
            combined(&other).unwrap().metrics[0].samples.0,
            [Some(1.0), Some(2.0)]
        );
        other
            .environment
            .insert("load-balancer.fall".to_owned(), "10".to_owned());
        let error = combined(&other).unwrap_err();
        assert!(error.contains("load-balancer.fall: 3 → 10\n"), "{error}");
        other.scenario = "other".to_owned();
        assert!(
            combined(&other)
                .unwrap_err()
                .contains("scenario: kill → other")
        );
        assert!(Baseline::of(&[], FORMAT).is_err());
    }

    #[test]
    fn tolerance_uses_the_larger_bound() {
        let allow = Tolerance {
            percent: 25.0,
            at_least: 1.0,
        };
        for (median, allowed) in [(0.0, 1.0), (2.0, 1.0), (40.0, 10.0), (-40.0, 10.0)] {
            assert!((allow.of(median) - allowed).abs() < 1e-9);
        }
    }

    #[test]
    fn read_rejects_malformed_baselines() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("kill.yaml");
        let text = baseline().text().unwrap();
        for (from, to, problem) in [
            (
                "quorate-baseline: 3",
                "quorate-baseline: 4\nlater: 1",
                "fix: upgrade Quorate",
            ),
            (
                "scenario: kill",
                "scenario: kill\nspaceship: 1",
                "spaceship",
            ),
            ("71.25,", "", "time-to-healthy"),
            ("unit: s", "unit: parsec", "parsec"),
            ("71.25", ".nan", "NaN in `samples`"),
            ("71.25", ".inf", "inf in `samples`"),
            ("71.25", "-1", "-1 in `samples`"),
            ("percent: 25.0", "percent: .inf", "inf in `percent`"),
            ("percent: 25.0", "percent: -25", "-25 in `percent`"),
            ("at-least: 1.0", "at-least: .nan", "NaN in `at-least`"),
        ] {
            assert!(text.contains(from), "{text}");
            std::fs::write(&file, text.replacen(from, to, 1)).unwrap();
            let error = Baseline::read(&file).unwrap_err();
            assert!(error.contains("kill.yaml"), "{error}");
            assert!(error.contains(problem), "{error} lacks {problem}");
        }
    }
}
