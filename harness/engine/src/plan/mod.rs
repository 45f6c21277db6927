//! Goes through the steps of a scenario. Before any machine starts, it refuses steps that cannot
//! work, such as `kill` of a machine that is off, and warns about checks that will fail.

pub mod outline;
mod provider;
mod walk;

use std::time::Duration;

use crate::fault;
use crate::fault::Fault;
use crate::problem::Problem;
use crate::scenario::{Action, Problems, Scenario, Step};
pub use provider::unsupported;
use walk::Walk;

/// Everything that is wrong with the steps of a scenario. If they can work, this warns about checks
/// that will fail.
pub fn check(scenario: &Scenario) -> Problems {
    let mut walk = Walk::new(&scenario.topology);
    let mut problems = Problems::default();
    for step in scenario.steps.iter().chain(&scenario.finally) {
        if problems.has_too_many_errors() {
            break;
        }
        if let Err(Problem { what, fix }) = walk.step(step) {
            problems.error(&step.place, what).fix(fix);
        } else {
            walk.check_invariants(&scenario.always, step);
        }
        if let Some(Fault { verb, .. }) = step.fault()
            && let Some(Problem { what, fix }) = fault::impossible(verb, scenario.topology.layout)
        {
            problems.error(&step.place, what).fix(fix);
        }
    }
    if problems.is_empty() {
        walk.warnings
    } else {
        problems
    }
}

impl Step {
    fn deadline(&self) -> Duration {
        match &self.action {
            Action::Expect { within, .. } => *within,
            Action::Hold { time, .. } => *time,
            Action::Run(procedure) => procedure.within,
            Action::Fault(_) => fault::LIMIT,
        }
    }
}

#[cfg(test)]
mod tests;
