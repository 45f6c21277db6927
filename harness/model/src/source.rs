//! The text of a file and places in it.

use std::fs::File;
use std::io::Read;
use std::panic::Location;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io, iter};

use miette::{MietteError, MietteSpanContents, SourceCode, SourceSpan, SpanContents};

use crate::secret;
use crate::text::format_size;

/// The largest file that is read.
pub const MAX_BYTES: u64 = 1 << 20;
/// The same for manifests. Those of operators have large definitions.
pub const MAX_MANIFEST_BYTES: u64 = 8 << 20;

/// The text of a file, without a byte order mark.
#[derive(Debug, Clone)]
pub struct Source {
    /// The path of the file, as messages show it.
    pub path: PathBuf,
    /// Its content.
    pub text: String,
    /// Whether it contains keys, so that messages must not show its lines.
    pub is_secret: bool,
    /// Paths in the file are relative to this.
    directory: PathBuf,
    /// The byte offset of each line.
    line_starts: Vec<usize>,
}

impl Source {
    /// A file with this text. Does not read the path. Its secrets are masked from now on.
    pub fn new(path: &Path, text: &str) -> Arc<Self> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text).to_owned();
        secret::learn(&text);
        let line_starts = iter::once(0)
            .chain(text.match_indices('\n').map(|(at, _)| at + 1))
            .collect();
        Arc::new(Self {
            path: path.to_owned(),
            directory: path.parent().unwrap_or(Path::new("")).to_owned(),
            is_secret: has_secret_object(&text),
            text,
            line_starts,
        })
    }

    /// The same file, marked as one that contains keys.
    pub fn into_secret(self: Arc<Self>) -> Arc<Self> {
        Arc::new(Self {
            is_secret: true,
            ..Arc::unwrap_or_clone(self)
        })
    }

    /// The same file, with paths that are relative to another directory.
    pub fn in_directory(self: Arc<Self>, directory: &Path) -> Arc<Self> {
        Arc::new(Self {
            directory: directory.to_owned(),
            ..Arc::unwrap_or_clone(self)
        })
    }

    /// The Rust file of a location. Paths in it are relative to the current directory, which is that
    /// of the package in a test. If the file is not on this host, it has empty lines.
    pub fn of_code(at: &Location<'_>) -> Arc<Self> {
        // The compiler names files from the root of the workspace.
        let current = std::env::current_dir().unwrap_or_default();
        let read = |directory: &Path| std::fs::read_to_string(directory.join(at.file())).ok();
        let text = current.ancestors().find_map(read);
        let text = text.unwrap_or_else(|| "\n".repeat(at.line() as usize));
        Self::new(Path::new(at.file()), &text).in_directory(&current)
    }

    /// Reads a file that something in `directory` refers to.
    pub fn open(path: &Path, directory: &Path) -> io::Result<Arc<Self>> {
        Self::open_up_to(path, directory, MAX_BYTES)
    }

    /// The same for a file of at most `most` bytes.
    pub fn open_up_to(path: &Path, directory: &Path, most: u64) -> io::Result<Arc<Self>> {
        let problem = if !may_read(path, directory) {
            "this is outside the repository or directory, or a link that leads there; copy it into the directory"
        } else if path.is_dir() {
            "this is a directory"
        } else if !path.is_file() {
            "there is no file with this path"
        } else {
            let mut bytes = Vec::new();
            File::open(path)?.take(most + 1).read_to_end(&mut bytes)?;
            if bytes.len() as u64 > most {
                return Err(io::Error::other(format!(
                    "larger than {}",
                    format_size(most)
                )));
            }
            let text =
                String::from_utf8(bytes).map_err(|_| io::Error::other("not encoded in UTF-8"))?;
            return Ok(Self::new(path, &text));
        };
        Err(io::Error::other(problem))
    }

    /// The directory of the file. Paths in the file are relative to it.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// A line, counted from 0.
    pub fn line(self: &Arc<Self>, number: usize) -> Place {
        let start = self.line_start(number);
        let line = self.text[start..].lines().next().unwrap_or_default();
        Place::new(
            self,
            start + line.len() - line.trim_start().len(),
            start + line.trim_end().len(),
        )
    }

    /// The byte offset of a line, counted from 0. After the last line, this is the end of the text.
    fn line_start(&self, number: usize) -> usize {
        self.line_starts
            .get(number)
            .copied()
            .unwrap_or(self.text.len())
    }

    /// The number of the line with this byte offset, counted from 0.
    fn line_at(&self, offset: usize) -> usize {
        self.line_starts.partition_point(|start| *start <= offset) - 1
    }
}

/// Whether a text has a Secret of Kubernetes, even if it is not valid YAML.
fn has_secret_object(text: &str) -> bool {
    let mut kinds = text.split("kind").skip(1);
    kinds.any(|rest| {
        rest.trim_start_matches([':', ' ', '"', '\''])
            .starts_with("Secret")
    })
}

/// Counts columns in characters; miette's own sources count them in bytes.
impl SourceCode for Source {
    fn read_span<'a>(
        &'a self,
        span: &SourceSpan,
        lines_before: usize,
        lines_after: usize,
    ) -> Result<Box<dyn SpanContents<'a> + 'a>, MietteError> {
        // Miette would search the whole text for each message.
        let start = self.line_start(self.line_at(span.offset()).saturating_sub(lines_before));
        let span = SourceSpan::from((span.offset() - start, span.len()));
        let found = self.text[start..].read_span(&span, lines_before, lines_after)?;
        let span = SourceSpan::from((start + found.span().offset(), found.span().len()));
        let before =
            &self.text.as_bytes()[self.line_start(self.line_at(span.offset()))..span.offset()];
        let column = String::from_utf8_lossy(before).chars().count();
        let line = self.line_at(start) + found.line();
        let name = self.path.display().to_string();
        Ok(Box::new(MietteSpanContents::new_named(
            name,
            found.data(),
            span,
            line,
            column,
            found.line_count(),
        )))
    }
}

/// Whether a file in `directory` may refer to the file at `path`: if both are in the same Git
/// repository, or, outside of one, if it is in that directory or below.
///
/// Scenarios may come from strangers, and messages quote the files that they name. So links are
/// followed first, and `.git`, where CI systems keep credentials, is excluded. A missing file may
/// be read, which gives the better message.
pub fn may_read(path: &Path, directory: &Path) -> bool {
    let Ok(directory) = std::path::absolute(Path::new(".").join(directory)) else {
        return false;
    };
    let directory = directory
        .components()
        .fold(PathBuf::new(), |mut directory, part| {
            if part == Component::ParentDir {
                _ = directory.pop();
            } else {
                directory.push(part);
            }
            directory
        });
    let root = directory
        .ancestors()
        .find(|directory| directory.join(".git").exists())
        .unwrap_or(&directory);
    let Ok(path) = path.canonicalize() else {
        return true;
    };
    let within = |root: PathBuf| {
        path.strip_prefix(root)
            .is_ok_and(|path| path.iter().all(|part| part != ".git"))
    };
    root.canonicalize().is_ok_and(within)
}

/// A part of a file.
#[derive(Clone)]
pub struct Place {
    /// The file.
    pub source: Arc<Source>,
    /// The offset of its first byte.
    pub start: usize,
    /// The offset after its last byte.
    pub end: usize,
}

impl Place {
    /// The text between two byte offsets, which are rounded down to the start of a character.
    pub fn new(source: &Arc<Source>, start: usize, end: usize) -> Self {
        let floor = |at: usize| {
            (0..=at.min(source.text.len()))
                .rfind(|at| source.text.is_char_boundary(*at))
                .unwrap_or(0)
        };
        let start = floor(start);
        Self {
            source: Arc::clone(source),
            start,
            end: floor(end).max(start),
        }
    }

    /// A value that is written here.
    pub fn with<T>(&self, value: T) -> Placed<T> {
        let place = self.clone();
        Placed { value, place }
    }

    /// The text of this part.
    pub fn text(&self) -> &str {
        &self.source.text[self.start..self.end]
    }

    /// The line, from 1.
    pub fn line(&self) -> usize {
        1 + self.source.line_at(self.start)
    }

    /// The same as in events.
    pub fn line_number(&self) -> u32 {
        u32::try_from(self.line()).unwrap_or(u32::MAX)
    }

    /// The column in characters, from 1.
    pub fn column(&self) -> usize {
        1 + self.source.text[self.line_start()..self.start]
            .chars()
            .count()
    }

    /// The length of the line in bytes.
    pub fn line_len(&self) -> usize {
        let rest = &self.source.text[self.line_start()..];
        rest.find('\n').unwrap_or(rest.len())
    }

    /// The length in bytes of its lines, the one before them and the one after them.
    pub fn excerpt_len(&self) -> usize {
        let first = self.source.line_at(self.start).saturating_sub(1);
        let last = self.source.line_at(self.end) + 1;
        self.source.line_start(last + 1) - self.source.line_start(first)
    }

    fn line_start(&self) -> usize {
        self.source.line_start(self.source.line_at(self.start))
    }
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.line(), self.column())
    }
}

/// `FILE:LINE:COLUMN`, as in compiler messages.
impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{self:?}", self.source.path.display())
    }
}

/// A value, and where a file has it.
#[derive(Clone)]
pub struct Placed<T> {
    /// The value.
    pub value: T,
    /// Where it is written.
    pub place: Place,
}

/// Only the value: this text decides whether two topologies can share a cluster.
impl<T: fmt::Debug> fmt::Debug for Placed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_counts_lines_and_characters_from_one() {
        let source = Source::new(Path::new("x.yaml"), "\u{feff}ä: b\r\nc: d\r\n");
        let place = Place::new(&source, 4, 5);
        assert_eq!((place.text(), place.line(), place.column()), ("b", 1, 4));
        let place = Place::new(&source, 7, 8);
        assert_eq!((place.text(), place.line(), place.column()), ("c", 2, 1));
    }
}
