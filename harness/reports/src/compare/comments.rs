//! Carries the comments of a YAML file over to its new contents.

use serde_saphyr::granit_parser::{Event, Parser, Placement, ScanError};

/// The keys that lead to a value, from the top of the document.
type KeyPath = Vec<String>;

/// The keys and comments of a document, each with its zero-based line.
#[derive(Default)]
struct Outline {
    keys: Vec<(usize, KeyPath)>,
    comments: Vec<Comment>,
}

struct Comment {
    line: usize,
    text: String,
    /// Whether the comment follows something on its line.
    is_trailing: bool,
}

/// A collection whose end has not been reached yet.
enum Open {
    Sequence,
    /// A mapping, with the key whose value is being read.
    Mapping(Option<String>),
}

impl Outline {
    fn of(yaml: &str) -> Result<Self, ScanError> {
        let mut outline = Self::default();
        let mut open = Vec::new();
        for event in Parser::new_from_str(yaml) {
            let (event, span) = event?;
            let line = span.start.line() - 1;
            match event {
                Event::Comment {
                    value, placement, ..
                } => outline.comments.push(Comment {
                    line,
                    text: format!("#{value}"),
                    is_trailing: placement == Placement::Right,
                }),
                Event::MappingStart { .. } => open.push(Open::Mapping(None)),
                Event::SequenceStart { .. } => open.push(Open::Sequence),
                Event::Scalar { value, .. } if matches!(open.last(), Some(Open::Mapping(None))) => {
                    open.pop();
                    open.push(Open::Mapping(Some(value.into_owned())));
                    outline.keys.push((line, path(&open)));
                }
                Event::Scalar { .. } | Event::Alias { .. } => end_value(&mut open),
                Event::MappingEnd { .. } | Event::SequenceEnd { .. } => {
                    open.pop();
                    end_value(&mut open);
                }
                _ => {}
            }
        }
        Ok(outline)
    }

    /// Returns the key that a comment is about, or `None` for a comment after the last key.
    fn subject(&self, comment: &Comment) -> Option<&KeyPath> {
        let mut keys = self.keys.iter();
        let key = if comment.is_trailing {
            let same_line = keys.clone().find(|(line, _)| *line == comment.line);
            same_line.or_else(|| keys.rfind(|(line, _)| *line < comment.line))
        } else {
            keys.find(|(line, _)| *line > comment.line)
        };
        key.map(|(_, path)| path)
    }

    /// Returns the line of the key at `path`, or of its nearest parent that exists.
    fn line_of(&self, path: &[String]) -> Option<usize> {
        let keys = self.keys.iter();
        keys.filter(|(_, key)| path.starts_with(key))
            .map(|(line, _)| *line)
            .max()
    }
}

fn path(open: &[Open]) -> KeyPath {
    let key = |collection: &Open| match collection {
        Open::Mapping(key) => key.clone(),
        Open::Sequence => None,
    };
    open.iter().filter_map(key).collect()
}

fn end_value(open: &mut [Open]) {
    if let Some(Open::Mapping(key)) = open.last_mut() {
        *key = None;
    }
}

/// Returns `new` with every comment of `old` next to the key that it was about.
pub(super) fn carry_over(old: &str, new: &str) -> Result<String, ScanError> {
    let source = Outline::of(old)?;
    let target = Outline::of(new)?;
    let mut lines: Vec<String> = new.lines().map(str::to_owned).collect();
    let mut above = vec![String::new(); lines.len()];
    let mut at_end = String::new();
    for comment in &source.comments {
        let text = &comment.text;
        match source.subject(comment).and_then(|key| target.line_of(key)) {
            Some(line) if comment.is_trailing => lines[line] += &format!(" {text}"),
            Some(line) => {
                let indent = lines[line].len() - lines[line].trim_start().len();
                above[line] += &format!("{:indent$}{text}\n", "");
            }
            None => at_end += &format!("{text}\n"),
        }
    }
    let lines = above.into_iter().zip(lines);
    Ok(String::from_iter(lines.map(|(above, line)| above + &line + "\n")) + &at_end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_comment_stays_with_its_key() {
        let old = "\
# top
runs:
- a # a slow night
'm # no comment':
  # wide on purpose
  allow: { percent: 80 } # agreed
  gone: 1 # obsolete
  samples: [1, # odd
    2]
# end
";
        let new = "runs:\n- b\n\"m # no comment\":\n  allow:\n    percent: 80\n  samples: [3]\n";
        for old in [old.to_owned(), old.replace('\n', "\r\n")] {
            let expected = "\
# top
runs: # a slow night
- b
\"m # no comment\": # obsolete
  # wide on purpose
  allow: # agreed
    percent: 80
  samples: [3] # odd
# end
";
            assert_eq!(carry_over(&old, new).unwrap(), expected);
            assert_eq!(carry_over(expected, new).unwrap(), expected);
        }
    }
}
