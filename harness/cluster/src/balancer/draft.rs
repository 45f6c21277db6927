//! A file while Quorate adapts it. Each of its settings is taken, replaced or left out, or the
//! file is refused. The result knows which line of the user's each of its lines comes from.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use quorate_model::problem::Problem;
use quorate_model::source::{Place, Source};
use quorate_model::text::format_size;
use quorate_model::{Adaptation, Machine, Treatment};

/// The size in bytes of the largest script, and of the largest file of nginx or keepalived.
const LARGEST: u64 = 128 << 10;

/// Why a file cannot work in this cluster.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {problem}")]
pub struct Refusal {
    /// The place in the user's file.
    pub place: Place,
    /// What is wrong, and the fix.
    pub problem: Problem,
}

/// A part of a file.
#[derive(Debug, Clone)]
pub(super) struct Setting {
    /// Its bytes.
    pub(super) range: Range<usize>,
    /// What reports call it. This never contains a secret.
    pub(super) name: String,
}

pub(super) struct Draft {
    source: Arc<Source>,
    /// If the source has tags: for each line of the rendered text, its offset and its line there.
    rendered: Option<Vec<(usize, Place)>>,
    text: String,
    /// New text, by the start and the end of the old one.
    edits: BTreeMap<(usize, usize), String>,
    adaptations: Vec<Adaptation>,
}

/// A file for a machine.
#[derive(Debug, Clone)]
pub struct ConfigFile {
    /// Its path there.
    pub(crate) path: String,
    pub(crate) text: String,
    /// The file that it was made from.
    pub(super) source: Arc<Source>,
    pub(super) adaptations: Vec<Adaptation>,
    /// For each of its lines, the line of the source, from 1.
    origins: Vec<usize>,
}

impl Draft {
    pub(super) fn new(source: &Arc<Source>) -> Self {
        Self::rendered(source, &source.text)
    }

    /// A draft of the text that the tags of a file produce.
    pub(super) fn rendered(source: &Arc<Source>, text: &str) -> Self {
        Self {
            source: Arc::clone(source),
            rendered: (text != source.text).then(|| origins(source, text)),
            text: text.to_owned(),
            edits: BTreeMap::new(),
            adaptations: Vec::new(),
        }
    }

    /// Fails if the file is so large that reading it word by word would take long.
    pub(super) fn check_size(&self) -> Result<(), Refusal> {
        if self.text.len() as u64 <= LARGEST {
            return Ok(());
        }
        let problem = format!("this file is larger than {}", format_size(LARGEST));
        Err(self.refuse(&(0..0), problem, "remove what the API does not need"))
    }

    pub(super) fn take(&mut self, setting: &Setting) {
        self.report(setting, Treatment::Taken);
    }

    /// `by` describes the new text.
    pub(super) fn replace(&mut self, setting: &Setting, text: &str, by: impl Into<String>) {
        self.edit(setting.range.clone(), text);
        self.report(setting, Treatment::replaced(by));
    }

    pub(super) fn leave_out(&mut self, setting: &Setting, because: impl Into<String>) {
        self.edit(setting.range.clone(), "");
        self.report(setting, Treatment::left_out(because));
    }

    /// Replaces an API server by the `text` for these masters.
    pub(super) fn replace_server(&mut self, server: &Setting, text: &str, masters: &[&Machine]) {
        let names: Vec<&str> = masters.iter().map(|it| it.name.as_str()).collect();
        if names.is_empty() {
            self.leave_out(server, "the test cluster has fewer masters");
        } else {
            self.replace(server, text, names.join(", "));
        }
    }

    /// Changes the text without a report. An empty range adds to it.
    pub(super) fn edit(&mut self, range: Range<usize>, text: &str) {
        let edit = self.edits.entry((range.start, range.end)).or_default();
        edit.push_str(text);
    }

    pub(super) fn report(&mut self, setting: &Setting, treatment: Treatment) {
        let place = self.place(&setting.range);
        let adaptation = Adaptation::new(&place, &setting.name, treatment);
        self.adaptations.push(adaptation);
    }

    pub(super) fn refuse(
        &self,
        range: &Range<usize>,
        problem: impl Into<String>,
        fix: impl Into<String>,
    ) -> Refusal {
        Refusal {
            place: self.place(range),
            problem: Problem::new(problem.into(), fix.into()),
        }
    }

    /// The first line of these bytes in the user's file.
    fn place(&self, range: &Range<usize>) -> Place {
        let Some(lines) = &self.rendered else {
            let first = self.text[range.clone()].lines().next().unwrap_or_default();
            return Place::new(&self.source, range.start, range.start + first.len());
        };
        let begun = lines.partition_point(|(start, _)| *start <= range.start);
        let line = lines[..begun].last().map(|(_, line)| line.clone());
        line.unwrap_or_else(|| self.source.line(0))
    }

    /// The adapted file, which belongs at `path`.
    pub(super) fn finish(mut self, path: impl Into<String>) -> ConfigFile {
        let mut text = String::new();
        let mut origins = Vec::new();
        let mut write = |part: &str, from: usize| {
            for line in part.split_inclusive('\n') {
                if text.is_empty() || text.ends_with('\n') {
                    origins.push(self.place(&(from..from)).line());
                }
                text.push_str(line);
            }
        };
        let mut done = 0;
        let last = (self.text.len(), self.text.len());
        for (&(start, end), new) in self.edits.iter().chain([(&last, &String::new())]) {
            for line in self.text[done..start.max(done)].split_inclusive('\n') {
                write(line, done);
                done += line.len();
            }
            write(new, start);
            done = end.max(done);
        }
        self.adaptations.sort_by_key(|adaptation| adaptation.line);
        self.adaptations.dedup();
        ConfigFile {
            path: path.into(),
            text: text.replace("\r\n", "\n").trim_end().to_owned() + "\n",
            source: self.source,
            adaptations: self.adaptations,
            origins,
        }
    }
}

/// The offset of each rendered line, with the line of the template that it comes from. A line that
/// a tag has changed is assumed to follow the one before it.
fn origins(template: &Arc<Source>, rendered: &str) -> Vec<(usize, Place)> {
    let lines: Vec<&str> = template.text.lines().collect();
    let places: Vec<Place> = (0..=lines.len()).map(|it| template.line(it)).collect();
    let mut numbers: HashMap<&str, Vec<usize>> = HashMap::new();
    for (number, line) in lines.iter().enumerate() {
        numbers.entry(line.trim()).or_default().push(number);
    }
    let mut offset = 0;
    let mut next = 0;
    let origin = |line: &str| {
        let same = numbers.get(line.trim()).filter(|_| !line.trim().is_empty());
        let same = same.and_then(|same| {
            let later = same.get(same.partition_point(|number| *number < next));
            later.or(same.last()).copied()
        });
        let number = same.unwrap_or_else(|| {
            let is_statement = lines.get(next).is_some_and(|it| it.ends_with("%}"));
            (next + usize::from(is_statement)).min(lines.len().saturating_sub(1))
        });
        // A loop repeats its line.
        let repeats = same.is_none()
            && lines
                .get(number + 1)
                .is_some_and(|it| it.ends_with("endfor %}"));
        next = number + usize::from(!repeats);
        offset += line.len();
        (offset - line.len(), places[number].clone())
    };
    rendered.split_inclusive('\n').map(origin).collect()
}

impl ConfigFile {
    /// Makes the message of a program name the user's file and lines instead of this file's.
    pub(crate) fn explain(&self, message: &str) -> String {
        let mut parts = message
            .split(&format!("{}:", self.path))
            .map(str::to_owned)
            .collect::<Vec<_>>();
        for part in &mut parts[1..] {
            let after = part.trim_start_matches(" Line ");
            let rest = after.trim_start_matches(|c: char| c.is_ascii_digit());
            let number = after[..after.len() - rest.len()].parse::<usize>().ok();
            *part = match number.and_then(|number| self.origins.get(number.checked_sub(1)?)) {
                Some(line) => format!("{}:{line}{rest}", self.source.path.display()),
                None => format!("{}:{part}", self.path),
            };
        }
        parts.concat()
    }
}
