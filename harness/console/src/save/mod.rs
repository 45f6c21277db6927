//! Implements the `save` command, which writes a console session as a scenario file.
//!
//! Pauses between steps become `hold` steps, so that running the file reproduces the session's
//! timing. `thresholds` proposes outage thresholds from the measured outages.

mod thresholds;

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use quorate_engine::plan;
use quorate_engine::scenario::{Action, Scenario, Step};
use quorate_model::history::History;
use quorate_model::text::format_duration;
use quorate_model::{Moment, secret};
use quorate_syntax::{Node, Problems, Rendering, flow};

use crate::command::error;

/// Shorter pauses between steps are omitted.
const SHORTEST_HOLD: Duration = Duration::from_secs(5);

/// A step that was run in the console.
#[derive(Debug)]
pub(crate) struct TypedStep {
    /// The step as it was typed.
    pub(crate) node: Node,
    pub(crate) step: Step,
    pub(crate) period: Range<Moment>,
    pub(crate) has_passed: bool,
    /// Whether its only purpose was to start a client.
    pub(crate) adds_client: bool,
}

impl TypedStep {
    /// Returns true if the step modified the cluster.
    fn is_change(&self) -> bool {
        self.has_passed && matches!(self.step.action, Action::Fault(_) | Action::Run(_))
    }
}

/// Writes and validates the scenario file. Returns a message for the user in either case.
pub(crate) fn write(
    path: &Path,
    scenario: &Scenario,
    typed: &[TypedStep],
    history: &History,
) -> Result<String, String> {
    if typed
        .iter()
        .all(|step| step.adds_client || !step.has_passed)
    {
        return Err(error(
            "there are no steps to save",
            "run a step first, such as `kill: one-master`",
        ));
    }
    let name = path.display();
    let directory = path.parent().unwrap_or(path);
    let text = text(path, scenario, typed, history);
    std::fs::create_dir_all(directory)
        .and_then(|()| std::fs::write(path, &text))
        .map_err(|cause| {
            error(
                &format!("cannot write {name}: {cause}"),
                "choose another directory",
            )
        })?;
    let mut warnings = String::new();
    if secret::mask(&text) != text {
        warnings += "warning: the file contains secrets in plain text.\n";
    }
    if let Some(machine) = selected_and_named(typed, history) {
        warnings += &format!(
            "warning: a selector picked {machine}, but a step also refers to {machine} by name. The next run may pick a different machine, so replace the name with `chosen`.\n"
        );
    }
    let existing = scenario.cluster.attachment();
    let option = existing.map(|attachment| format!(" --cluster {}", attachment.file.display()));
    match plan::load(path, scenario.resolver.as_ref()) {
        Ok(_) => Ok(format!(
            "{text}{warnings}Saved. To run the scenario, quit the console and run `quorate run {name}{}`.",
            option.unwrap_or_default()
        )),
        Err(problems) => Err(format!(
            "{}{name} was saved, but has the errors above. Relative paths were copied unchanged, so you may need to move the file to another directory.",
            problems.render(Rendering::Fancy)
        )),
    }
}

fn text(path: &Path, scenario: &Scenario, typed: &[TypedStep], history: &History) -> String {
    let written = scenario.written.get("always").and_then(Node::items);
    let mut always = thresholds::propose(scenario, typed, history);
    always.extend(written.unwrap_or_default().iter().map(format_item));
    let invariants = scenario.invariants();
    if !invariants
        .iter()
        .any(|invariant| invariant.needs_audit(None))
    {
        always.push("- writes: { none-lost: true }".to_owned());
    }
    format!(
        "name: {}\ndescription: {}\n{}{}\nalways:\n  {}\nsteps:\n  {}\n",
        name(path),
        flow::scalar(&format_description(typed)),
        format_settings(scenario),
        thresholds::COMMENT,
        always.join("\n  "),
        steps(typed, history).join("\n  "),
    )
}

/// Formats the keys copied from the session's scenario, with command-line overrides applied.
fn format_settings(scenario: &Scenario) -> String {
    let mut text = String::new();
    for key in [
        "topology", "workload", "images", "clients", "load", "finally",
    ] {
        let Some(mut node) = scenario.written.get(key).cloned() else {
            continue;
        };
        for change in scenario.overrides.iter().filter(|_| key == "topology") {
            node = node.or_value_of("extends");
            // Errors are reported later, when the saved file is validated.
            change.apply(&mut node, &mut Problems::default());
        }
        text += &format!("{key}: {}\n", flow::value(&node));
    }
    text
}

fn format_item(node: &Node) -> String {
    format!("- {}", flow::item(node))
}

/// Formats the entries of `steps`.
fn steps(typed: &[TypedStep], history: &History) -> Vec<String> {
    // Pauses only matter once the cluster has been changed.
    let mut idle_since: Option<Moment> = None;
    let hold = |since: Option<Moment>, until: Moment| {
        let pause = Duration::from_secs((until - since?).as_secs());
        (pause >= SHORTEST_HOLD).then(|| format!("- hold: {}", format_duration(pause)))
    };
    let mut lines = Vec::new();
    for step in typed {
        if !step.has_passed {
            lines.push(format!(
                "# did not pass in the console: {}",
                format_item(&step.node)
            ));
            continue;
        }
        lines.extend(hold(idle_since, step.period.start));
        lines.push(format_item(&step.node));
        if idle_since.is_some() || step.is_change() {
            idle_since = Some(step.period.end);
        }
    }
    lines.extend(hold(idle_since, history.now));
    if history.injected().any(|fault| fault.over.is_none()) {
        lines.push("- restore: machines".to_owned());
    }
    lines
}

/// Finds a selected machine that a step also names. A later run may select a different one.
fn selected_and_named<'a>(typed: &[TypedStep], history: &'a History) -> Option<&'a String> {
    let mut selected = history
        .selections
        .iter()
        .flat_map(|selection| &selection.machines);
    selected.find(|machine| {
        let mut lines = typed.iter().map(|step| flow::item(&step.node));
        lines.any(|line| line.contains(machine.as_str()))
    })
}

/// Derives a scenario name from a file name: `My Test.yaml` becomes `my-test`.
fn name(path: &Path) -> String {
    let stem = path
        .file_stem()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let words = stem
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty());
    Some(Vec::from_iter(words).join("-"))
        .filter(|name| !name.is_empty())
        .unwrap_or("saved".to_owned())
}

fn format_description(typed: &[TypedStep]) -> String {
    let reverts = |step: &Step| step.fault().is_some_and(|fault| fault.verb.reverts());
    let changes = typed
        .iter()
        .filter(|typed| typed.is_change() && !reverts(&typed.step));
    let changes = Vec::from_iter(changes.map(|typed| typed.step.to_string()));
    match changes.as_slice() {
        [] => "The cluster works.".to_owned(),
        _ => format!("The cluster recovers from {}.", changes.join(" and then ")),
    }
}
