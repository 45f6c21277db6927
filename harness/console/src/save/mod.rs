//! Writes what a person has done in the console as a scenario.
//!
//! `replay` replaces the time spent typing with waits for what was seen to happen, and `limits`
//! proposes limits for what clients saw meanwhile. `targets` keeps the steps on the same machines as
//! each other, and `head` describes the cluster.

mod head;
mod limits;
mod replay;
mod targets;

use std::path::Path;

use quorate_engine::plan;
use quorate_engine::scenario::Scenario;
use quorate_model::history::History;
use quorate_model::secret;
use quorate_syntax::{Node, Rendering, flow};
use replay::Replay;

use crate::command::error;
use crate::diary::{Diary, Entry};
use crate::load::parse_line;

/// Comments begin in this column, unless the line is longer.
const COMMENT_COLUMN: usize = 60;

/// An item of `steps` or `always`.
struct Item<'a> {
    node: Node,
    comment: String,
    /// The step as it was taken, if it was typed.
    entry: Option<&'a Entry>,
}

impl Item<'_> {
    /// An item that Quorate adds.
    fn new(yaml: &str, comment: impl Into<String>) -> Self {
        Self {
            node: parse_line(yaml, Path::new("")).expect("Quorate writes valid YAML"),
            comment: comment.into(),
            entry: None,
        }
    }

    fn line(&self) -> String {
        let item = format!("  - {}", flow::item(&self.node));
        if self.entry.is_some_and(|it| it.result.is_err()) {
            format!("  # did not pass in the console: {}\n", item.trim_start())
        } else if self.comment.is_empty() {
            item + "\n"
        } else {
            format!("{item:COMMENT_COLUMN$} # {}\n", self.comment)
        }
    }
}

/// Writes the file and checks it. Returns what to tell the person.
pub(crate) fn write(
    path: &Path,
    scenario: &Scenario,
    diary: &Diary,
    history: &History,
) -> Result<String, String> {
    if diary
        .entries
        .iter()
        .all(|it| it.adds_client || it.result.is_err())
    {
        return Err(error(
            "there is no step to save",
            "take one first, such as `kill: one-master`",
        ));
    }
    let name = path.display();
    let folder = path.parent().unwrap_or(path);
    let text = text(path, scenario, diary, history);
    std::fs::create_dir_all(folder)
        .and_then(|()| std::fs::write(path, &text))
        .map_err(|cause| {
            error(
                &format!("cannot write {name}: {cause}"),
                "choose another folder",
            )
        })?;
    let mut warnings = String::new();
    if secret::mask(&text) != text {
        warnings += "warning: the file has your secrets in clear text.\n";
    }
    let existing = scenario.cluster.attachment();
    let option = existing.map(|attachment| format!(" --cluster {}", attachment.file.display()));
    match plan::load(path, scenario.resolver.as_ref()) {
        Ok(_) => Ok(format!(
            "{text}{warnings}Saved. To run it, quit and type `quorate run {name}{}`.",
            option.unwrap_or_default()
        )),
        Err(problems) => Err(format!(
            "{}{name} is saved, but needs this correction.",
            problems.render(Rendering::Fancy)
        )),
    }
}

fn text(path: &Path, scenario: &Scenario, diary: &Diary, history: &History) -> String {
    let folder = path.parent().unwrap_or(path);
    let mut replay = Replay::of(diary, &scenario.cluster, history);
    let mut always = limits::propose(scenario, diary, history, &replay.periods);
    let choices = targets::align(&mut replay.steps, &always, scenario, diary);
    for item in replay.steps.iter_mut().chain(&mut always) {
        head::move_commands(&mut item.node, scenario.folder(), folder);
    }
    let mut text = format!(
        "name: {}\ndescription: {}\n",
        name(path),
        flow::scalar(&description(diary))
    );
    text += &head::text(scenario, folder);
    text += &format!("{}\nalways:\n", limits::MARGIN);
    text.extend(always.iter().map(Item::line));
    text.extend(choices.map(|it| format!("# {it}\n")));
    text += "steps:\n";
    text.extend(replay.steps.iter().map(Item::line));
    text
}

/// The name of a file as that of a scenario.
fn name(path: &Path) -> String {
    let stem = path
        .file_stem()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let words = stem
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|it| !it.is_empty());
    Some(Vec::from_iter(words).join("-"))
        .filter(|it| !it.is_empty())
        .unwrap_or("saved".to_owned())
}

fn description(diary: &Diary) -> String {
    let changes = diary
        .entries
        .iter()
        .filter(|it| it.is_change() && !it.step.fault().is_some_and(|it| it.verb.reverts()));
    let changes = Vec::from_iter(changes.map(|it| it.step.to_string()));
    match changes.as_slice() {
        [] => "The cluster works.".to_owned(),
        _ => format!("The cluster recovers from {}.", changes.join(" and then ")),
    }
}
