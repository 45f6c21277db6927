//! Words the answer to "how long are we down, and do we lose data?" once for every format.

use quorate_cells::Downtime;
use quorate_diagnosis::predict::abbreviated;
use quorate_model::event::{Abandonment, skipped_part};
use quorate_model::history::MIN_DOWNTIME;
use quorate_model::impact::{Degradation, Evidence, Impact, Interference};
use quorate_model::text::time;

use super::data::DataAnswer;
use super::rounds::{Round, RoundEffect};
use super::summary::Summary;
use crate::matrix::{Cell, Harm, Matrix};

/// Puts an impact into a few words, such as `down for 51.2 s`.
pub(crate) fn describe(impact: &Impact) -> String {
    match impact {
        Impact::NotTested => "not tested".to_owned(),
        Impact::Unaffected => "no effect".to_owned(),
        Impact::Degraded(partial) => describe_partial(partial),
        Impact::Down {
            duration,
            skipped,
            needed_runbook,
            amid,
        } => {
            let runbook = if *needed_runbook {
                ", with the runbook"
            } else {
                ""
            };
            let amid = amid.map_or_default(|it| match it.outages {
                2.. => format!(" in {} outages", it.outages),
                _ => format!(" ({}% for {})", it.percent, time(it.duration)),
            });
            format!(
                "down for {}{amid}{}{runbook}",
                time(*duration),
                skipped_part(*skipped)
            )
        }
        Impact::Unfinished {
            at_least,
            skipped,
            ended_after,
        } => {
            let length = time(*at_least) + &skipped_part(*skipped);
            match ended_after {
                None => format!("still down after {length}"),
                Some(Interference::Revert) => format!("down until after the revert ({length})"),
                Some(Interference::NextFault) => {
                    format!("down until after the next fault ({length})")
                }
            }
        }
        Impact::Unclear { .. } => "unclear with --skip-eviction".to_owned(),
        Impact::DownUntilSomeoneActs { .. } => "down until someone acts".to_owned(),
    }
}

fn describe_partial(partial: &Degradation) -> String {
    let Degradation {
        failed, percent, ..
    } = *partial;
    let length = time(partial.duration) + &skipped_part(partial.unwatched.skipped);
    match partial.unwatched.abandoned {
        Some(Abandonment::Endless) => format!("{percent}% fail until someone acts"),
        Some(Abandonment::Unfinished) => format!("{percent}% still failed after {length}"),
        None if failed == 0 => format!("slow for {length}"),
        None if failed == 1 => "1 request failed".to_owned(),
        None if partial.duration < MIN_DOWNTIME => format!("{failed} requests failed"),
        None => format!("{percent}% failed for {length}"),
    }
}

pub(crate) fn cell(impact: &Impact) -> Cell {
    let harm = match impact {
        Impact::NotTested => Harm::Untested,
        Impact::Unaffected => Harm::Unaffected,
        Impact::Degraded(partial) if partial.unwatched.abandoned.is_none() => Harm::Suffers,
        Impact::Down { duration, .. } if *duration < MIN_DOWNTIME => Harm::Suffers,
        _ => Harm::Stops,
    };
    Cell::new(harm, describe(impact))
}

fn cell_of_effect(effect: &RoundEffect) -> Cell {
    let mut text = match effect.evidence {
        Evidence::AlreadyFailing => "already failing".to_owned(),
        _ => describe(&effect.impact),
    };
    if let Some(after) = &effect.after_return {
        text += &format!("; after the return, {}", describe(after));
    }
    Cell {
        text,
        ..cell(&effect.worst())
    }
}

/// Names a fault with the data that its machines held, such as `kill worker1 (git/postgres)`.
pub(crate) fn title(fault: &str, stateful: &[String]) -> String {
    match stateful {
        [] => fault.to_owned(),
        names => format!("{fault} ({})", abbreviated(names)),
    }
}

fn row_title(rounds: &[&Round]) -> String {
    let [round] = rounds else {
        let machines = Vec::from_iter(rounds.iter().flat_map(|round| &round.machines));
        return format!("{} {}", rounds[0].action, abbreviated(&machines));
    };
    let mut title = title(&round.fault, &round.stateful);
    if !round.moved.is_empty() {
        title += &format!(", after {} had moved", abbreviated(&round.moved));
    }
    if round.is_accepted {
        title += ", accepted";
    }
    title
}

impl Summary {
    /// Whether the run measured an application during a fault.
    pub(super) fn has_table(&self) -> bool {
        self.rounds.iter().any(|round| !round.effects.is_empty())
    }

    /// Whether the table has several faults, so that the verdict must choose among their causes.
    pub(super) fn is_survey(&self) -> bool {
        self.has_table() && self.rounds.len() > 1
    }

    /// Groups the rounds into rows. Machines share a row if their loss had no effect, or was not tested.
    fn rows(&self) -> Vec<Vec<&Round>> {
        let mut rows: Vec<Vec<&Round>> = Vec::new();
        for round in &self.rounds {
            let is_alike = |row: &&mut Vec<&Round>| {
                let mut pairs = row[0].effects.iter().zip(&round.effects);
                row[0].action == round.action
                    && row.iter().all(|other| other.machines != round.machines)
                    && [row[0], round]
                        .iter()
                        .all(|it| it.machines.len() == 1 && it.stateful.is_empty())
                    && pairs.all(|(one, other)| {
                        cell_of_effect(one) == cell_of_effect(other) && !one.worst().is_harm()
                    })
            };
            match rows.iter_mut().find(is_alike) {
                Some(row) => row.push(round),
                None => rows.push(vec![round]),
            }
        }
        rows
    }

    /// Returns the table of faults against applications.
    pub(super) fn table(&self) -> Option<Matrix> {
        let rows = self.rows();
        let applications = &self.rounds.first().filter(|_| self.has_table())?.effects;
        let columns = applications.iter().enumerate().map(|(index, effect)| {
            let cells = rows
                .iter()
                .map(|row| cell_of_effect(&row[0].effects[index]));
            (effect.application.clone(), cells.collect())
        });
        Some(Matrix::new(
            rows.iter().map(|it| row_title(it)).collect(),
            columns,
        ))
    }

    /// Like [`Self::table`], with the cause of each row's worst outage if there are several rows.
    pub(super) fn table_with_causes(&self) -> Option<Matrix> {
        let cause = |row: &Vec<&Round>| {
            let worst = &row[0].effects[row[0].worst_effect()?];
            Some(worst.cause.as_ref()?.cause.clone())
        };
        let causes = Vec::from_iter(self.rows().iter().map(cause));
        let mut table = self.table()?;
        if self.is_survey() && causes.iter().any(Option::is_some) {
            table.causes = causes.into_iter().map(Option::unwrap_or_default).collect();
        }
        Some(table)
    }

    /// Returns the answer about lost data, one line for each different answer.
    pub(super) fn data_lines(&self) -> Vec<String> {
        if self.is_survey() && self.data.is_empty() {
            return vec!["not tested, because the scenario has no `clients` that write".to_owned()];
        }
        let mut lines = Vec::new();
        let mut kept = Vec::new();
        for data in &self.data {
            let name = &data.application;
            match &data.writes {
                DataAnswer::Kept { acknowledged } => kept.push(format!("{acknowledged} to {name}")),
                DataAnswer::Lost {
                    lost,
                    acknowledged,
                    after,
                } => {
                    let after = match after[..] {
                        [] => String::new(),
                        _ => format!(", at {}", abbreviated(after)),
                    };
                    lines.push(format!(
                        "{name} lost {lost} of {acknowledged} acknowledged writes{after}"
                    ));
                }
                DataAnswer::Unknown { reason } => {
                    lines.push(format!("unknown for {name}: {reason}"));
                }
            }
        }
        if !kept.is_empty() {
            lines.push(format!(
                "no acknowledged write was lost ({})",
                kept.join(", ")
            ));
        }
        lines
    }

    /// Returns the worst downtime of any client in any round, or `None` if nothing was measured.
    pub fn worst_downtime(&self) -> Option<Downtime> {
        let writers = self.applications.iter().flat_map(|it| &it.clients);
        let clients = self.apps.iter().chain(writers).map(|it| &it.requests);
        let each = clients.chain(&self.api).map(|requests| requests.downtime);
        let writes = self.observed.writes.iter().map(|writes| writes.downtime);
        each.chain(writes).max_by_key(Downtime::severity)
    }

    /// Returns the fix for the worst outage, with the fault and the cause that it belongs to.
    pub fn first_fix(&self) -> Option<String> {
        let (round, finding) = self.worst_outage()?;
        Some(format!(
            "{} ({}: {})",
            finding.fix.as_ref()?,
            round.fault,
            finding.cause
        ))
    }

    /// Returns each harmed application's figures and cause, for the full report.
    pub(super) fn round_details(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for round in self.rounds.iter().filter(|_| self.is_survey()) {
            for effect in round.effects.iter().filter(|it| it.worst().is_harm()) {
                lines.push(format!(
                    "  {}: {}: {} ({} of {} requests failed)",
                    round.fault,
                    effect.application,
                    cell_of_effect(effect).text,
                    effect.failed,
                    effect.requests
                ));
                let explained = effect.cause.iter().flat_map(|it| it.lines("cause"));
                lines.extend(explained.map(|(label, text)| format!("    {label:<9}  {text}")));
            }
        }
        lines
    }
}
