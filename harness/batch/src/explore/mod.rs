//! Looks for failures that nobody has thought of: tries all pairs of faults. A failure
//! is repeated and shrunk before the search goes on.

mod finding;
mod schedule;
mod template;
#[cfg(test)]
mod tests;

use std::path::Path;

pub(crate) use finding::{Finding, Trial};
use finding::{Investigation, Outcome, Tally};
use quorate_engine::scenario::Scenario;
use quorate_syntax::Problems;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
pub(crate) use schedule::Schedule;
use schedule::{ClusterShape, FaultKind, FaultTarget, LONG, SHORT, ScheduledFault};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use template::Template;

/// The search gives up after this many broken runs in a row.
const MAX_BROKEN: usize = 4;

/// A search for schedules that violate the invariants of a scenario.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Exploration {
    /// The scenario without its faults.
    template: Template,
    /// The options that its runs need, as on the command line.
    options: Vec<String>,
    /// The topology that replaces the template's, as the template would name it.
    topology: Option<String>,
    shape: ClusterShape,
    /// The kinds of faults that are left out.
    excluded: Vec<FaultKind>,
}

/// What an exploration has tried and found.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Coverage {
    /// The failures.
    pub findings: Vec<Finding>,
    /// The number of pairs of faults that the cluster claims to survive.
    pub pairs: usize,
    /// Those of them without a verdict.
    pub untried: Vec<String>,
    /// The number of other schedules with a verdict, from shrinking.
    pub others: usize,
    /// What was covered and what was not, in sentences.
    pub sentences: Vec<String>,
}

impl Exploration {
    /// A search on the cluster of a scenario. `topology` is the one from the command line, and
    /// `options` are all options that the runs need.
    pub(crate) fn new(
        scenario: &Scenario,
        topology: Option<&Path>,
        options: Vec<String>,
    ) -> Result<Self, Problems> {
        let template = Template::of(scenario)?;
        Ok(Self {
            topology: topology.map(|path| template.reference_to(path)),
            template,
            options,
            shape: ClusterShape::of(scenario),
            excluded: Vec::new(),
        })
    }

    /// The directory that the paths in its scenarios start from.
    pub(crate) fn directory(&self) -> &Path {
        self.template.directory()
    }

    /// A schedule with a single fault for each kind of fault, to find out whether it can run.
    pub(crate) fn samples(&self) -> Vec<Schedule> {
        let sample = |kind| self.singles(SHORT).find(|it| it.0[0].kind == kind);
        FaultKind::ALL.into_iter().filter_map(sample).collect()
    }

    /// Leaves out all schedules with the fault of one of the [samples](Self::samples).
    pub(crate) fn exclude(&mut self, sample: &Schedule) {
        self.excluded.push(sample.0[0].kind);
    }

    /// The text of the scenario of a schedule.
    pub(crate) fn scenario(&self, schedule: &Schedule) -> String {
        self.write(&self.template, schedule, "")
    }

    /// The same for a schedule that has failed. It needs no `--topology`.
    fn found(&self, schedule: &Schedule, result: &str) -> String {
        let template = self
            .topology
            .as_ref()
            .map(|it| self.template.with_topology(it));
        self.write(
            template.as_ref().unwrap_or(&self.template),
            schedule,
            result,
        )
    }

    fn write(&self, template: &Template, schedule: &Schedule, result: &str) -> String {
        let mut paragraphs = vec![format!("From `quorate explore`: {schedule}.")];
        paragraphs.extend((!result.is_empty()).then(|| result.to_owned()));
        let mut description = textwrap::fill(&paragraphs.join("\n\n"), 110);
        if !self.options.is_empty() {
            description += &format!("\n\nIt ran with: {}", self.options.join(" "));
        }
        if !self.template.is_shipped() {
            let file = self.template.path.file_name().unwrap_or_default().display();
            description += &format!("\n\nKeep this file beside {file}, whose paths it uses.");
        }
        let steps = schedule.steps(self.shape);
        template.fill(&schedule.name(), &description, &steps)
    }

    fn allows(&self, schedule: &Schedule) -> bool {
        let is_excluded = |hit: &ScheduledFault| self.excluded.contains(&hit.kind);
        schedule.fits(self.shape) && !schedule.0.iter().any(is_excluded)
    }

    fn singles(&self, seconds: u32) -> impl Iterator<Item = Schedule> {
        let all = all_faults(seconds, false).map(|hit| Schedule(vec![hit]));
        all.filter(|it| self.allows(it))
    }

    /// All ordered pairs of faults that the cluster claims to survive.
    fn pairs(&self) -> Vec<Schedule> {
        let mut pairs = Vec::new();
        for first in all_faults(LONG, false) {
            let seconds = all_faults(SHORT, false).chain(all_faults(SHORT, true));
            pairs.extend(seconds.map(|second| Schedule(vec![first, second])));
        }
        pairs.retain(|pair| self.allows(pair));
        pairs
    }

    /// The pairs of this host, in the order in which they are tried. They are shuffled, so that a
    /// short search covers all kinds of faults.
    fn candidates(
        &self,
        seed: u64,
        is_mine: impl Fn(usize) -> bool,
    ) -> impl Iterator<Item = Schedule> {
        let numbered = self.pairs().into_iter().enumerate();
        let own = numbered.filter_map(|(index, pair)| is_mine(index).then_some(pair));
        let mut pairs = Vec::from_iter(own);
        pairs.shuffle(&mut StdRng::seed_from_u64(seed));
        pairs.into_iter()
    }

    /// The next schedule: one that a failure still needs, or else a new one. `is_mine` divides the
    /// schedules among hosts, by their index.
    pub(crate) fn next(
        &self,
        seed: u64,
        is_mine: impl Fn(usize) -> bool,
        trials: &[Trial],
    ) -> Option<Schedule> {
        let latest = trials.iter().rev();
        if latest.take_while(|it| it.outcome == Outcome::Error).count() >= MAX_BROKEN {
            return None;
        }
        let investigations = Investigation::all(trials, &|it| self.allows(it));
        if investigations.iter().any(Investigation::needs_no_fault) {
            return None;
        }
        investigations
            .iter()
            .find_map(|it| it.next().cloned())
            .or_else(|| {
                self.candidates(seed, is_mine)
                    .find(|schedule| Tally::of(schedule, trials).needs(1))
            })
    }

    pub(crate) fn coverage(&self, trials: &[Trial]) -> Coverage {
        let investigations = Investigation::all(trials, &|it| self.allows(it));
        let finding = |it: &Investigation| {
            it.finding(trials, |schedule, result| self.found(schedule, result))
        };
        let pairs = self.pairs();
        let has_verdict = |it: &Schedule| Tally::of(it, trials).runs > 0;
        let untried = pairs.iter().filter(|it| !has_verdict(it));
        let untried: Vec<String> = untried.map(ToString::to_string).collect();
        let mut others: Vec<&Schedule> = Vec::new();
        for Trial { schedule, .. } in trials {
            if has_verdict(schedule) && !pairs.contains(schedule) && !others.contains(&schedule) {
                others.push(schedule);
            }
        }
        let singles: Vec<String> = self.singles(LONG).map(|it| it.0[0].phrase()).collect();
        let sentences = vec![
            format!(
                "Tried {} of the {} pairs of faults that this cluster should survive, and {} other schedules.",
                pairs.len() - untried.len(),
                pairs.len(),
                others.len()
            ),
            format!("The faults: {}.", singles.join(", ")),
            "Never tried: other faults, such as full disks and slow networks, longer sequences, and more faults at once than the cluster should survive."
                .to_owned(),
            "A schedule that has passed once can still fail now and then.".to_owned(),
        ];
        Coverage {
            findings: investigations.iter().map(finding).collect(),
            pairs: pairs.len(),
            untried,
            others: others.len(),
            sentences,
        }
    }
}

/// Every kind of fault at every aim.
fn all_faults(seconds: u32, overlaps: bool) -> impl Iterator<Item = ScheduledFault> {
    FaultTarget::ALL.into_iter().flat_map(move |target| {
        FaultKind::ALL.map(|kind| ScheduledFault {
            kind,
            target,
            seconds,
            overlaps,
        })
    })
}
