//! Goes through the steps of a scenario. Before any machine starts, it refuses steps that cannot
//! work, such as `kill` of a machine that is off.

pub mod planner;

use std::path::Path;
use std::time::Duration;

use planner::Planner;
use quorate_model::Cluster;
use quorate_model::history::History;
use quorate_model::problem::Problem;
use quorate_steps::fault;
use quorate_steps::fault::Fault;
use quorate_syntax::{Problems, Resolver};

use crate::scenario;
use crate::scenario::{Action, LoadedScenario, Scenario, Step};

/// Returns an error for each step that conflicts with an earlier one or cannot work on the topology.
pub fn check(scenario: &Scenario) -> Problems {
    let mut walk = Planner::new(&scenario.cluster);
    let mut problems = Problems::default();
    for step in scenario.steps.iter().chain(&scenario.finally) {
        if problems.has_too_many_errors() {
            break;
        }
        if let Err(Problem { what, fix }) = walk.step(step) {
            problems.error(&step.place, what).fix(fix);
        }
        if let Some(Fault { verb, .. }) = step.fault()
            && let Some(Problem { what, fix }) = fault::impossible(verb, scenario.cluster.layout)
        {
            problems.error(&step.place, what).fix(fix);
        }
    }
    problems
}

/// Reads a scenario file, and checks its steps.
///
/// # Errors
/// All errors and warnings about the files.
pub fn load(file: &Path, resolver: &dyn Resolver) -> Result<LoadedScenario, Problems> {
    checked(scenario::load(file, resolver)?)
}

/// Checks the steps of a scenario that was read.
///
/// # Errors
/// All errors and warnings about it.
pub fn checked(mut loaded: LoadedScenario) -> Result<LoadedScenario, Problems> {
    loaded.warnings.extend(check(&loaded.scenario));
    if loaded.warnings.has_errors() {
        Err(loaded.warnings)
    } else {
        Ok(loaded)
    }
}

/// Why the next step of a Rust test cannot work after its earlier ones.
pub(crate) fn check_next<'a>(
    cluster: &Cluster,
    earlier: impl IntoIterator<Item = &'a Step>,
    next: &Step,
) -> Result<(), Problem> {
    let mut walk = Planner::new(cluster);
    for step in earlier {
        walk.step(step)?;
    }
    check_after(walk, cluster, next)
}

/// Why a step cannot work on the cluster as it is now.
pub(crate) fn check_now(cluster: &Cluster, history: &History, next: &Step) -> Result<(), Problem> {
    check_after(Planner::after(cluster, history), cluster, next)
}

fn check_after(mut walk: Planner<'_>, cluster: &Cluster, next: &Step) -> Result<(), Problem> {
    walk.step(next)?;
    let impossible = next
        .fault()
        .and_then(|fault| fault::impossible(&fault.verb, cluster.layout));
    impossible.map_or(Ok(()), Err)
}

impl Step {
    /// The longest that it may take.
    pub fn deadline(&self) -> Duration {
        match &self.action {
            Action::Expect { within, .. } => *within,
            Action::Hold { time, .. } => *time,
            Action::Run(procedure) => procedure.within,
            Action::Fault(step) => fault::spec(&step.verb).time_limit.unwrap_or(fault::LIMIT),
        }
    }
}

#[cfg(test)]
mod tests;
