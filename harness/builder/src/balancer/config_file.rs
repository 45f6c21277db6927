//! A rendered configuration file, with a mapping from its lines back to the template.

use std::sync::Arc;

use minijinja::Value;
use quorate_model::problem::Problem;
use quorate_model::source::Source;

use super::{TemplateError, tags};

/// A file to install on a machine.
#[derive(Debug, Clone)]
pub(crate) struct ConfigFile {
    /// The absolute path on the machine.
    pub(crate) path: String,
    /// The permissions, in octal.
    pub(crate) mode: &'static str,
    pub(crate) text: String,
    template: Arc<Source>,
}

impl ConfigFile {
    pub(super) fn render(
        template: &Arc<Source>,
        variables: &Value,
        path: &str,
        mode: &'static str,
    ) -> Result<Self, TemplateError> {
        Ok(Self {
            path: path.to_owned(),
            mode,
            text: tags::render(template, variables)?.replace("\r\n", "\n"),
            template: Arc::clone(template),
        })
    }

    /// Creates an error for the rendered line at zero-based `index`, positioned in the template.
    pub(super) fn error(&self, index: usize, problem: Problem) -> TemplateError {
        let index = self.template_line(index).unwrap_or(0);
        TemplateError::at_line(&self.template, index, problem)
    }

    /// Rewrites the positions in a message from HAProxy, nginx or keepalived (`PATH:12` or
    /// `PATH: Line 12`) so that they refer to the template. Unmatched positions are left unchanged.
    pub(crate) fn explain(&self, message: &str) -> String {
        let prefix = format!("{}:", self.path);
        let locate = |part: &str| {
            let position = part.trim_start_matches(" Line ");
            let rest = position.trim_start_matches(|char: char| char.is_ascii_digit());
            let number: usize = position[..position.len() - rest.len()].parse().ok()?;
            let number = self.template_line(number.checked_sub(1)?)? + 1;
            Some(format!("{}:{number}{rest}", self.template.path.display()))
        };
        let mut parts = message.split(&prefix);
        let mut explained = parts.next().unwrap_or_default().to_owned();
        explained.extend(parts.map(|part| locate(part).unwrap_or(format!("{prefix}{part}"))));
        explained
    }

    /// Finds the template line that produced a rendered line: the nearest identical one, or else the
    /// nearest one whose text up to its first variable matches. Both indexes are zero-based.
    fn template_line(&self, index: usize) -> Option<usize> {
        let rendered = self.text.lines().nth(index)?.trim();
        let could_produce = |line: &str| match line.split_once("{{") {
            Some((start, _)) => !start.is_empty() && rendered.starts_with(start),
            None => line == rendered,
        };
        let lines = self.template.text.lines().map(str::trim).enumerate();
        lines
            .filter(|(_, line)| could_produce(line))
            .min_by_key(|(candidate, line)| (*line != rendered, candidate.abs_diff(index)))
            .map(|(candidate, _)| candidate)
    }
}
