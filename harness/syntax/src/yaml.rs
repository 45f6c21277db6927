//! Parses YAML into an untyped tree in which every value has a position. Decoders interpret the
//! tree.

mod kubernetes;
mod secrets;

use std::collections::HashMap;
use std::iter;
use std::sync::Arc;

use indexmap::IndexMap;
use quorate_model::source::{Place, Source};
use quorate_model::text::quoted;
pub(crate) use secrets::learn_unknown;
pub use secrets::{conceal, learn as learn_secrets, reject_masks};
use serde_saphyr::granit_parser;
use serde_saphyr::granit_parser::{
    ErrorKind, Event, Parser, ScalarStyle, ScanError, Span, StrInput, Tag,
};

use crate::{Diagnostic, Problems};

/// A YAML value with its position.
#[derive(Debug, Clone)]
pub struct Node {
    /// The position of the value.
    pub place: Place,
    /// The contents of the value.
    pub value: Value,
    /// Whether a scalar is written without quotes, so that YAML may read it as a number or boolean.
    pub is_plain: bool,
}

/// The content of a [`Node`].
#[derive(Debug, Clone)]
pub enum Value {
    /// A null or missing value.
    Null,
    /// A string, number or boolean, kept as text so that the version `1.20` does not become `1.2`.
    Scalar(String),
    /// A list.
    List(Vec<Node>),
    /// A mapping, in file order.
    Map(Vec<MapEntry>),
}

/// A key-value pair in a mapping.
#[derive(Debug, Clone)]
pub struct MapEntry {
    /// The text of the key.
    pub key: String,
    /// The position of the key.
    pub place: Place,
    /// The value.
    pub value: Node,
}

impl Node {
    /// Expands shorthand by wrapping a non-mapping value as `{ key: value }`. For example, this
    /// lets `drain: worker1` stand for `drain: { on: worker1 }`. A mapping is returned unchanged.
    #[must_use]
    pub fn or_value_of(&self, key: &str) -> Self {
        if self.entries().is_some() {
            return self.clone();
        }
        let entry = MapEntry {
            key: key.to_owned(),
            place: self.place.clone(),
            value: self.clone(),
        };
        Self {
            place: self.place.clone(),
            value: Value::Map(vec![entry]),
            is_plain: true,
        }
    }

    /// Reports the error `expected WHAT, found VALUE` at this node.
    pub fn expected<'a>(&self, what: &str, problems: &'a mut Problems) -> &'a mut Diagnostic {
        problems.error(
            &self.place,
            format!("expected {what}, found {}", self.describe()),
        )
    }

    /// Describes the value for an error message.
    pub fn describe(&self) -> String {
        match &self.value {
            Value::Null => "no value".to_owned(),
            Value::Scalar(text) if text.is_empty() => "an empty string".to_owned(),
            Value::Scalar(_) if self.place.source.is_secret => "another value".to_owned(),
            Value::Scalar(text) => quoted(text),
            Value::List(_) => "a list".to_owned(),
            Value::Map(entries) if entries.is_empty() => "an empty mapping".to_owned(),
            Value::Map(_) => "a mapping".to_owned(),
        }
    }

    /// Returns the entries if this is a mapping.
    pub fn entries(&self) -> Option<&[MapEntry]> {
        if let Value::Map(entries) = &self.value {
            Some(entries)
        } else {
            None
        }
    }

    /// Returns the items if this is a list.
    pub fn items(&self) -> Option<&[Self]> {
        if let Value::List(items) = &self.value {
            Some(items)
        } else {
            None
        }
    }

    /// Returns the value of `key` if this is a mapping that contains it.
    pub fn get(&self, key: &str) -> Option<&Node> {
        self.entries()?
            .iter()
            .find(|entry| entry.key == key)
            .map(|entry| &entry.value)
    }

    /// Like [`get`](Self::get), but returns a mutable reference.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Node> {
        let Value::Map(entries) = &mut self.value else {
            return None;
        };
        entries
            .iter_mut()
            .find(|entry| entry.key == key)
            .map(|entry| &mut entry.value)
    }

    /// Returns the text if this is a scalar.
    pub fn scalar(&self) -> Option<&str> {
        if let Value::Scalar(text) = &self.value {
            Some(text)
        } else {
            None
        }
    }

    /// Returns the nesting depth of lists and mappings.
    fn depth(&self) -> usize {
        match &self.value {
            Value::Null | Value::Scalar(_) => 0,
            Value::List(items) => 1 + items.iter().map(Self::depth).max().unwrap_or(0),
            Value::Map(entries) => {
                1 + entries
                    .iter()
                    .map(|entry| entry.value.depth())
                    .max()
                    .unwrap_or(0)
            }
        }
    }

    /// Parses a scalar with `parse`. On failure, reports that `what` was expected and suggests
    /// `fix`.
    pub fn parse<'a, T>(
        &'a self,
        what: &str,
        fix: &str,
        problems: &mut Problems,
        parse: impl FnOnce(&'a str) -> Option<T>,
    ) -> Option<T> {
        let value = self.scalar().and_then(parse);
        if value.is_none() {
            self.expected(what, problems).fix(fix);
        }
        value
    }
}

/// Size limits per MiB of input, and a depth limit. Without them, aliases could expand a small file
/// into a huge tree (the "billion laughs" attack).
const MAX_VALUES: usize = 250_000;
const MAX_EXPANDED_BYTES: usize = 4 << 20;
const MAX_ALIAS_DEPTH: usize = 64;

/// The tags, such as `!!str`, that only state what a value looks like anyway.
const PLAIN_TYPES: [&str; 7] = ["bool", "float", "int", "map", "null", "seq", "str"];

/// Whose rules a file follows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dialect {
    /// Quorate interprets the file, and rejects anything ambiguous.
    Quorate,
    /// kubectl or Helm interprets the file, so whatever they accept is valid.
    Kubernetes,
    /// kubectl wrote the file, perhaps by appending to it several times without a `---`.
    Dump,
}

/// Parses a file that must contain exactly one document.
pub fn parse(source: &Arc<Source>, problems: &mut Problems) -> Option<Node> {
    let mut documents = documents(source, problems)?;
    if let Some(second) = documents.get(1) {
        let problem = "the file contains more than one YAML document";
        problems.error(&second.place, problem).fix(
            "put each scenario and topology in a separate file. If this is a Kubernetes \
                 manifest, list it under a scenario's `workload` instead",
        );
        return None;
    }
    let document = documents.pop();
    if document.is_none() {
        problems
            .file_error(&source.path, "the file is empty")
            .fix("run `quorate scenarios kill-master2` to print an example to start from");
    }
    document
}

/// Parses a file with any number of documents, skipping empty ones.
pub fn documents(source: &Arc<Source>, problems: &mut Problems) -> Option<Vec<Node>> {
    read(source, Dialect::Quorate, problems)
}

/// Like [`documents`], for a file that kubectl or Helm interprets.
pub fn kubernetes_documents(source: &Arc<Source>, problems: &mut Problems) -> Option<Vec<Node>> {
    read(source, Dialect::Kubernetes, problems)
}

/// Like [`kubernetes_documents`], for the output of kubectl. A top-level key that repeats starts a
/// new document. No secrets are learned, because a cluster's settings would mask its host names.
pub fn dump_documents(source: &Arc<Source>, problems: &mut Problems) -> Option<Vec<Node>> {
    read(source, Dialect::Dump, problems)
}

fn read(source: &Arc<Source>, dialect: Dialect, problems: &mut Problems) -> Option<Vec<Node>> {
    let parser = Parser::new_from_str_with_options(
        &source.text,
        granit_parser::options! { emit_comments: false },
    );
    let mut reader = Reader {
        source,
        dialect,
        parser,
        anchors: HashMap::new(),
        depth: 0,
        appended: Vec::new(),
        size: Size {
            values: 0,
            bytes: 0,
            mebibytes: source.text.len().div_ceil(1 << 20).max(1),
        },
        problems,
    };
    let mut documents = match reader.values() {
        Ok(documents) => documents,
        Err(error) => {
            let may_be_json =
                dialect != Dialect::Quorate && !matches!(error.kind(), ErrorKind::Custom(_));
            let stream = may_be_json
                .then(|| kubernetes::json_stream(source))
                .flatten();
            if stream.is_none() {
                report(source, &error, reader.problems);
            }
            stream?
        }
    };
    documents.retain(|document| !matches!(document.value, Value::Null));
    if dialect == Dialect::Dump {
        documents.extend(reader.appended);
        documents.sort_by_key(|document| document.place.start);
    } else {
        documents.iter().for_each(secrets::learn_objects);
    }
    if dialect == Dialect::Quorate {
        documents.iter().for_each(secrets::learn_own_keys);
    }
    Some(documents)
}

fn report(source: &Arc<Source>, error: &ScanError, problems: &mut Problems) {
    let place = place(source, Span::empty(*error.marker()));
    let has_tab =
        |line: &str| line.trim_start_matches(' ').starts_with('\t') && !line.trim().is_empty();
    // A tab is legal in a block scalar, so it is at fault only if the text up to it is invalid too.
    let tab = source
        .text
        .lines()
        .enumerate()
        .take(place.line() + 1)
        .filter(|(_, line)| has_tab(line))
        .last();
    let is_fatal = |(number, _): &(usize, &str)| {
        let lines: Vec<&str> = source.text.lines().take(number + 1).collect();
        let fails = |text: &str| Parser::new_from_str(text).any(|event| event.is_err());
        number + 2 >= place.line()
            && (fails(&lines.join("\n")) || error.to_string().contains("tab"))
    };
    if let Some((line, _)) = tab.filter(is_fatal) {
        problems
            .error(&source.line(line), "YAML cannot be indented with tabs")
            .fix("replace the tabs with spaces");
        return;
    }
    let (problem, fix) = match error.kind() {
        ErrorKind::Custom(problem) => (
            problem.clone(),
            "simplify the YAML, or check whether this is the right file",
        ),
        ErrorKind::RecursionLimitExceeded => (
            "the YAML is too deeply nested".to_owned(),
            "check whether this is the right file",
        ),
        ErrorKind::UnknownAnchor => (
            "this alias is not defined".to_owned(),
            "define an anchor by putting `&NAME` before the value that you want to reuse",
        ),
        problem => (
            format!("invalid YAML: {problem}"),
            "check the indentation, colons, brackets and quotes on this line and the previous one",
        ),
    };
    problems.error(&place, problem).fix(fix);
}

fn place(source: &Arc<Source>, span: Span) -> Place {
    let range = span.byte_range().unwrap_or_default();
    Place::new(source, range.start, range.end)
}

/// The size of a tree.
#[derive(Clone, Copy)]
struct Size {
    values: usize,
    /// The total length of all scalars.
    bytes: usize,
    /// The size of the source file in MiB, rounded up.
    mebibytes: usize,
}

impl Size {
    /// Adds the size of a copy, and checks the limits before the copy is made.
    fn add_copy(&mut self, copy: Self, span: Span) -> Result<(), ScanError> {
        self.values += copy.values;
        self.bytes += copy.bytes;
        self.check(span, "aliases make the YAML too large")
    }

    fn check(self, span: Span, problem: &'static str) -> Result<(), ScanError> {
        if self.values > MAX_VALUES * self.mebibytes
            || self.bytes > MAX_EXPANDED_BYTES * self.mebibytes
        {
            return Err(ScanError::new(span.start, problem));
        }
        Ok(())
    }
}

/// Builds trees from parser events.
struct Reader<'a> {
    source: &'a Arc<Source>,
    dialect: Dialect,
    parser: Parser<'a, StrInput<'a>>,
    /// The anchored values that aliases can refer to, each with its size.
    anchors: HashMap<usize, (Node, Size)>,
    /// The number of mappings that are open.
    depth: usize,
    /// The documents of a dump that ended without a `---`.
    appended: Vec<Node>,
    /// The size of all values so far.
    size: Size,
    problems: &'a mut Problems,
}

impl Reader<'_> {
    /// Reads values until the end of the current list or the file.
    fn values(&mut self) -> Result<Vec<Node>, ScanError> {
        iter::from_fn(|| self.value().transpose()).collect()
    }

    /// Reads the next value. Returns `None` at the end of a list, a mapping or the file.
    fn value(&mut self) -> Result<Option<Node>, ScanError> {
        while let Some((event, span)) = self.parser.next().transpose()? {
            let before = self.size;
            self.size.values += 1;
            let mut place = place(self.source, span);
            let mut is_plain = true;
            let (value, anchor) = match event {
                Event::Scalar {
                    value: text,
                    style,
                    anchor_id: anchor,
                    tag,
                    ..
                } => {
                    self.check_tag(tag.as_deref(), &place);
                    self.size.bytes += text.len();
                    let value;
                    (value, is_plain) = self.scalar(&text, style, tag.as_deref());
                    (value, anchor)
                }
                Event::SequenceStart {
                    anchor_id: anchor,
                    tag,
                    ..
                } => {
                    self.check_tag(tag.as_deref(), &place);
                    (Value::List(self.values()?), anchor)
                }
                Event::MappingStart {
                    anchor_id: anchor,
                    tag,
                    ..
                } => {
                    self.check_tag(tag.as_deref(), &place);
                    let entries = self.entries()?;
                    place = entries.first().map_or(place, |first| first.place.clone());
                    (Value::Map(entries), anchor)
                }
                Event::Alias { anchor_id, .. } => {
                    return self.expand_alias(anchor_id, span).map(Some);
                }
                Event::SequenceEnd { .. } | Event::MappingEnd { .. } => return Ok(None),
                _ => continue,
            };
            self.size.check(span, "the YAML is too large")?;
            let node = Node {
                place,
                value,
                is_plain,
            };
            // Anchor ID 0 means that the value has no anchor.
            if anchor > 0 {
                self.add_anchor(anchor, &node, before, span)?;
            }
            return Ok(Some(node));
        }
        Ok(None)
    }

    /// Returns the value of a scalar, and whether its spelling decides its type.
    fn scalar(&self, text: &str, style: ScalarStyle, tag: Option<&Tag>) -> (Value, bool) {
        let has_tag = |name: &&str| tag.is_some_and(|tag| tag.is_yaml_core_schema_tag(name));
        let is_plain = matches!(style, ScalarStyle::Plain { .. }) && tag.is_none()
            || ["bool", "float", "int", "null"].iter().any(has_tag);
        let value = match self.dialect {
            _ if is_plain && ["", "~", "null", "Null", "NULL"].contains(&text) => Value::Null,
            Dialect::Kubernetes | Dialect::Dump => {
                let is_binary = tag.is_some_and(|tag| tag.original() == "!!binary");
                Value::Scalar(kubernetes::scalar(text, is_plain, is_binary))
            }
            Dialect::Quorate => Value::Scalar(text.to_owned()),
        };
        (value, is_plain)
    }

    /// Stores `node`, which began when the size was `before`, for later aliases.
    fn add_anchor(
        &mut self,
        anchor: usize,
        node: &Node,
        before: Size,
        span: Span,
    ) -> Result<(), ScanError> {
        let size = Size {
            values: self.size.values - before.values,
            bytes: self.size.bytes - before.bytes,
            ..self.size
        };
        self.size.add_copy(size, span)?;
        self.anchors.insert(anchor, (node.clone(), size));
        Ok(())
    }

    /// Reports a tag that would be dropped. In `command: ! kubectl get`, that inverts the command.
    fn check_tag(&mut self, tag: Option<&Tag>, place: &Place) {
        let Some(tag) = tag else { return };
        if PLAIN_TYPES
            .iter()
            .any(|name| tag.is_yaml_core_schema_tag(name))
        {
            return;
        }
        let written = tag.original();
        // A password may start with `!`.
        let word = if self.source.is_secret {
            "the word that starts with `!`".to_owned()
        } else {
            quoted(&written)
        };
        let problem = format!("YAML reads {word} as a tag, and drops it from the value");
        let diagnostic = match self.dialect {
            Dialect::Quorate => self.problems.error(place, problem),
            _ if written == "!!binary" => return,
            Dialect::Kubernetes | Dialect::Dump => self.problems.warning(place, problem),
        };
        diagnostic.fix("put the whole value in quotes, as in `\"! kubectl get namespace shop\"`, or remove the tag");
    }

    /// Expands an alias into a copy of its anchored value.
    fn expand_alias(&mut self, anchor: usize, span: Span) -> Result<Node, ScanError> {
        let Some((node, size)) = self.anchors.get(&anchor) else {
            return Err(ScanError::new(span.start, "this alias is recursive"));
        };
        self.size.add_copy(*size, span)?;
        if node.depth() > MAX_ALIAS_DEPTH {
            return Err(ScanError::new(
                span.start,
                "this alias refers to a value that is too deeply nested",
            ));
        }
        Ok(node.clone())
    }

    /// Reads the entries of the current mapping.
    fn entries(&mut self) -> Result<Vec<MapEntry>, ScanError> {
        let mut entries: IndexMap<String, MapEntry> = IndexMap::new();
        self.depth += 1;
        while let Some(key) = self.value()?
            && let Some(value) = self.value()?
        {
            if (self.dialect, self.depth) == (Dialect::Dump, 1)
                && key.scalar().is_some_and(|key| entries.contains_key(key))
            {
                self.appended.push(Node {
                    place: entries[0].place.clone(),
                    value: Value::Map(std::mem::take(&mut entries).into_values().collect()),
                    is_plain: true,
                });
            }
            self.add_entry(&mut entries, key, value);
        }
        self.depth -= 1;
        Ok(entries.into_values().collect())
    }

    fn add_entry(&mut self, entries: &mut IndexMap<String, MapEntry>, key: Node, mut value: Node) {
        let Node {
            place,
            value: key,
            is_plain,
        } = key;
        let Value::Scalar(key) = key else {
            let fix = "put the key in quotes if it starts with a bracket";
            self.problems
                .error(&place, "a mapping key must be a string")
                .fix(fix);
            return;
        };
        if self.dialect != Dialect::Quorate && is_plain && key == "<<" {
            // Of several mappings, the first wins. Like later keys, they replace earlier ones.
            let maps = value.items().unwrap_or(std::slice::from_ref(&value));
            let merged = maps.iter().rev().filter_map(Node::entries).flatten();
            entries.extend(merged.map(|entry| (entry.key.clone(), entry.clone())));
            return;
        }
        // In kubectl and Helm, the last value of a key wins.
        if let (Some(first), Dialect::Quorate) = (entries.get(&key), self.dialect) {
            let problem = format!(
                "duplicate key {}: first defined on line {}",
                quoted(&key),
                first.place.line()
            );
            self.problems
                .error(&place, problem)
                .fix("remove one of the duplicate keys");
            return;
        }
        // Report errors about a missing value or a whole mapping at the key, where they are
        // easier to find.
        if matches!(value.value, Value::Null | Value::Map(_)) {
            value.place = place.clone();
        }
        entries.insert(key.clone(), MapEntry { key, place, value });
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn tags_that_would_be_dropped_are_errors() {
        for (text, is_valid) in [
            ("command: ! kubectl get ns shop", false),
            ("command: !kubectl get ns shop", false),
            ("steps: !include [a]", false),
            ("a: !x { b: c }", false),
            ("command: '! kubectl get ns shop'", true),
            ("version: !!str 1.30", true),
        ] {
            let mut problems = Problems::default();
            parse(&Source::new("a.yaml".as_ref(), text), &mut problems);
            assert_eq!(problems.is_empty(), is_valid, "{text}");
        }
    }

    fn tree(text: &str) -> Node {
        let source = Source::new(Path::new("x.yaml"), text);
        let mut problems = Problems::default();
        parse(&source, &mut problems).unwrap_or_else(|| panic!("{problems:?}"))
    }

    fn dump(node: &Node, out: &mut String) {
        use std::fmt::Write as _;
        write!(
            out,
            "{}:{} {:?} ",
            node.place.line(),
            node.place.column(),
            node.place.text()
        )
        .unwrap();
        match &node.value {
            Value::Null => out.push_str("null\n"),
            Value::Scalar(text) => writeln!(out, "{text:?}").unwrap(),
            Value::List(items) => {
                out.push_str("list\n");
                items.iter().for_each(|item| dump(item, out));
            }
            Value::Map(entries) => {
                out.push_str("map\n");
                for entry in entries {
                    write!(
                        out,
                        "{} {}:{} = ",
                        entry.key,
                        entry.place.line(),
                        entry.place.column()
                    )
                    .unwrap();
                    dump(&entry.value, out);
                }
            }
        }
    }

    #[test]
    fn parse_records_position_of_every_value() {
        let text = "ä: 1.20\r\nlist:\r\n  - \"x y\"\r\n  - { k: true, e: }\r\nanchor: &a [1]\r\nalias: *a\r\n";
        let mut out = String::new();
        dump(&tree(text), &mut out);
        insta::assert_snapshot!(out, @r#"
        1:1 "ä" map
        ä 1:1 = 1:4 "1.20" "1.20"
        list 2:1 = 3:3 "" list
        3:5 "\"x y\"" "x y"
        4:7 "k" map
        k 4:7 = 4:10 "true" "true"
        e 4:16 = 4:16 "e" null
        anchor 5:1 = 5:12 "[" list
        5:13 "1" "1"
        alias 6:1 = 5:12 "[" list
        5:13 "1" "1"
        "#);
    }
}
