//! Colors for terminals. [`quorate_model::output`] removes them if the output is no terminal.

use anstyle::{AnsiColor, Style};

use super::span::Outcome;

/// The text in bold.
pub fn bold(text: &str) -> String {
    with(Style::new().bold(), text)
}

pub(super) fn dim(text: &str) -> String {
    with(Style::new().dimmed(), text)
}

/// A symbol for an outcome, one column wide on every terminal.
pub(super) fn symbol(outcome: Outcome) -> String {
    let symbol = match outcome {
        Outcome::Passed => "✓",
        Outcome::Failed => "✗",
        Outcome::Error => "!",
        Outcome::Interrupted | Outcome::Unfinished => "~",
        Outcome::NotReached => return dim("·"),
    };
    with(color(outcome), symbol)
}

/// The headline in capitals, in the color of the outcome.
pub fn verdict(outcome: Outcome, headline: &str) -> String {
    with(color(outcome).bold(), &headline.to_uppercase())
}

fn color(outcome: Outcome) -> Style {
    let color = match outcome {
        Outcome::Passed => AnsiColor::Green,
        Outcome::Failed => AnsiColor::Red,
        _ => AnsiColor::Yellow,
    };
    color.on_default()
}

fn with(style: Style, text: &str) -> String {
    format!("{style}{text}{style:#}")
}
