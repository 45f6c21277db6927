//! Tables of the keys of mappings and of their allowed values. Decoders and JSON Schemas both use
//! them, so they cannot differ.

use quorate_model::text::quoted;
use serde_json::{Map, Value as Json, json};

use crate::diagnostic::{nearest, suggest};
use crate::{MapEntry, Node, Problems, Value, known_failure, listed};

/// How many keys of an unknown mapping are searched for a typo. No step or check has more.
const MAX_KEYS: usize = 10;

/// A key of a mapping.
#[derive(Clone, Copy)]
pub struct Field {
    /// The key, as it is written in files.
    pub name: &'static str,
    pub(crate) doc: &'static str,
    /// Whether it is an error to leave it out.
    pub required: bool,
    /// The key with a value, for error messages.
    pub example: &'static str,
    /// The JSON Schema of its value.
    pub schema: fn() -> Json,
}

impl Field {
    /// A required key. The example begins with its name.
    pub const fn required(example: &'static str, doc: &'static str, schema: fn() -> Json) -> Self {
        let mut end = 0;
        while example.as_bytes()[end] != b':' {
            end += 1;
        }
        Self {
            name: example.split_at(end).0,
            example,
            doc,
            required: true,
            schema,
        }
    }

    /// A key that may be left out.
    pub const fn optional(example: &'static str, doc: &'static str, schema: fn() -> Json) -> Self {
        Self {
            required: false,
            ..Self::required(example, doc, schema)
        }
    }
}

/// The keys of a mapping.
#[derive(Clone, Copy)]
pub struct Table {
    /// What the mapping is, in messages: `a machine`.
    pub what: &'static str,
    /// Its keys, in the order of the reference.
    pub fields: &'static [Field],
}

/// A mapping that was checked against its table.
pub struct Fields<'a> {
    table: Table,
    node: &'a Node,
}

impl Table {
    /// Checks a mapping. Reports unknown and missing keys; the others can still be read.
    pub fn open<'a>(&self, node: &'a Node, problems: &mut Problems) -> Option<Fields<'a>> {
        self.open_part(node, true, problems)
    }

    /// The same for a mapping that may be incomplete: then no key is missing.
    pub fn open_part<'a>(
        &self,
        node: &'a Node,
        complete: bool,
        problems: &mut Problems,
    ) -> Option<Fields<'a>> {
        if problems.has_too_many_errors() {
            return None;
        }
        let required = self.fields.iter().filter(|field| field.required);
        let Some(entries) = node.entries() else {
            let mut examples: Vec<_> = required.map(|field| field.example).collect();
            if examples.is_empty() {
                examples.push(self.fields[0].example);
            }
            not_a_mapping(
                "a mapping",
                &format!("{{ {} }}", examples.join(", ")),
                node,
                problems,
            );
            return None;
        };
        let unknown: Vec<&MapEntry> = entries
            .iter()
            .filter(|entry| !self.has(&entry.key))
            .collect();
        for entry in &unknown {
            unknown_key(entry, self.what, self.fields, problems);
            if problems.has_too_many_errors() {
                return None;
            }
        }
        let is_misspelled = |field: &Field| {
            unknown
                .iter()
                .any(|entry| nearest(&entry.key, self.keys()) == Some(field.name))
        };
        let is_missing =
            |field: &&Field| complete && node.get(field.name).is_none() && !is_misspelled(field);
        let missing: Vec<&Field> = required.filter(is_missing).collect();
        if !missing.is_empty() {
            let s = if missing.len() == 1 { "" } else { "s" };
            let names = listed(missing.iter().map(|field| field.name));
            let examples = listed(missing.iter().map(|field| field.example));
            let problem = format!("missing key{s} {names} in {}", self.what);
            problems
                .error(&node.place, problem)
                .fix(format!("add for example {examples}"));
        }
        Some(Fields { table: *self, node })
    }

    /// Whether it has this key.
    pub fn has(&self, key: &str) -> bool {
        self.keys().any(|known| known == key)
    }

    fn keys(&self) -> impl Iterator<Item = &'static str> + Clone {
        self.fields.iter().map(|field| field.name)
    }

    /// The JSON Schema of the mapping.
    pub fn schema(&self) -> Json {
        let describe = |field: &Field| {
            let mut schema = (field.schema)();
            schema["description"] = json!(field.doc);
            (field.name.to_owned(), schema)
        };
        let properties: Map<_, _> = self.fields.iter().map(describe).collect();
        let required: Vec<_> = self
            .fields
            .iter()
            .filter(|f| f.required)
            .map(|f| f.name)
            .collect();
        let mut schema =
            json!({ "type": "object", "properties": properties, "additionalProperties": false });
        if !required.is_empty() {
            schema["required"] = json!(required);
        }
        schema
    }
}

/// Reports another kind of value than a mapping.
fn not_a_mapping(what: &str, example: &str, node: &Node, problems: &mut Problems) {
    let fix = match node.value {
        Value::Null => {
            format!("indent the lines that belong to it, or write for example `{example}`")
        }
        _ => format!("for example, write `{example}`"),
    };
    node.expected(what, problems).fix(fix);
}

/// Names the nearest known key with an example, or else all known keys.
fn unknown_key(entry: &MapEntry, what: &str, known: &[Field], problems: &mut Problems) {
    let names = known.iter().map(|field| field.name);
    let nearest = nearest(&entry.key, names.clone());
    let fix = match known.iter().find(|field| Some(field.name) == nearest) {
        _ if entry.key.contains(':') => "put a space after the colon".to_owned(),
        _ if entry.key.replace('_', "-") == known_failure::KEY => {
            "write `known-failure: LINK` below the step or invariant that fails, indented like its first key".to_owned()
        }
        _ if entry.key == "namespace" && names.clone().any(|name| ["deployment", "statefulset", "daemonset"].contains(&name)) => {
            "put it before the name, for example `deployment: shop/web`".to_owned()
        }
        _ if entry.key == "except" => {
            "write `except` below an entry of `always`, indented like its first key".to_owned()
        }
        Some(Field { name, example, .. }) => {
            format!("did you mean `{name}`? For example, write `{example}`")
        }
        None => suggest(&entry.key, names),
    };
    problems
        .error(
            &entry.place,
            format!("unknown key {} in {what}", quoted(&entry.key)),
        )
        .fix(fix);
}

impl<'a> Fields<'a> {
    /// The value of a key.
    ///
    /// # Panics
    /// If the key is not in the table.
    pub fn get(&self, name: &'static str) -> Option<&'a Node> {
        assert!(
            self.table.has(name),
            "`{name}` is not a key of {}",
            self.table.what
        );
        self.node.get(name)
    }

    /// The decoded value of a key, if it is there and valid. If it is not valid, the file is
    /// rejected, whatever the caller does.
    pub fn read<T>(
        &self,
        name: &'static str,
        problems: &mut Problems,
        decode: impl FnOnce(&'a Node, &mut Problems) -> Option<T>,
    ) -> Option<T> {
        decode(self.get(name)?, problems)
    }
}

/// Several kinds of mappings. The first key of its table tells each from the others.
pub struct TableUnion {
    /// What all of them are, in messages: `a check`.
    pub what: &'static str,
    /// A valid example, for messages.
    pub example: &'static str,
    /// The alternatives.
    pub tables: Vec<Table>,
}

impl TableUnion {
    /// Finds the table of a mapping, and checks the mapping against it. Returns the key that tells
    /// it from the others.
    pub fn open<'a>(
        &self,
        node: &'a Node,
        problems: &mut Problems,
    ) -> Option<(&'static str, Fields<'a>)> {
        if problems.has_too_many_errors() {
            return None;
        }
        let entries = node.entries().unwrap_or_default();
        let keys = self.tables.iter().map(|table| table.fields[0].name);
        let Some((key, table)) = keys
            .clone()
            .zip(&self.tables)
            .find(|(key, _)| node.get(key).is_some())
        else {
            let known: Vec<Field> = self.tables.iter().map(|table| table.fields[0]).collect();
            let is_typo = |entry: &&MapEntry| nearest(&entry.key, keys.clone()).is_some();
            match entries
                .iter()
                .take(MAX_KEYS)
                .find(is_typo)
                .or(entries.first())
            {
                Some(entry) => unknown_key(entry, self.what, &known, problems),
                None => not_a_mapping(self.what, self.example, node, problems),
            }
            return None;
        };
        let is_other = |entry: &&MapEntry| {
            !table.has(&entry.key) && keys.clone().any(|other| other == entry.key)
        };
        if let Some(other) = entries.iter().find(is_other) {
            let problem = format!("{} cannot have both `{key}` and `{}`", self.what, other.key);
            problems
                .error(&other.place, problem)
                .fix("split it into two");
            return None;
        }
        Some((key, table.open(node, problems)?))
    }

    /// The JSON Schema of all alternatives.
    pub fn schema(&self) -> Json {
        json!({ "oneOf": self.tables.iter().map(Table::schema).collect::<Vec<_>>() })
    }
}

/// The allowed values of a key.
pub struct Keywords<T: 'static> {
    /// What they are, in messages: `a role`.
    pub what: &'static str,
    /// Each word with its meaning.
    pub keywords: &'static [(&'static str, T)],
}

impl<T: Clone> Keywords<T> {
    /// The meaning of a word.
    pub fn get(&self, word: &str) -> Option<T> {
        self.keywords
            .iter()
            .find(|(known, _)| *known == word)
            .map(|(_, value)| value.clone())
    }

    /// Reads one of the words.
    pub fn decode(&self, node: &Node, problems: &mut Problems) -> Option<T> {
        let fix = suggest(
            node.scalar().unwrap_or_default(),
            self.keywords.iter().map(|(word, _)| *word),
        );
        node.parse(self.what, &fix, problems, |word| self.get(word))
    }

    /// The schema that allows just these words.
    pub fn schema(&self) -> Json {
        json!({ "enum": self.keywords.iter().map(|(word, _)| *word).collect::<Vec<_>>() })
    }
}

/// Reads text that is not empty.
pub fn text<'a>(node: &'a Node, problems: &mut Problems) -> Option<&'a str> {
    node.parse("text", "write it after the key", problems, |text| {
        Some(text).filter(|text| !text.trim().is_empty())
    })
}

/// Reads a whole number.
pub fn number<T: TryFrom<u32>>(
    node: &Node,
    min: u32,
    max: u32,
    problems: &mut Problems,
) -> Option<T> {
    let what = format!("a whole number from {min} to {max}");
    let parse = |text: &str| {
        text.parse()
            .ok()
            .filter(|number| (min..=max).contains(number))?
            .try_into()
            .ok()
    };
    node.parse(&what, "write a number in this range", problems, parse)
}

/// The items of a list.
pub fn list<'a>(node: &'a Node, problems: &mut Problems) -> Option<&'a [Node]> {
    if node.items().is_none() {
        let fix = "start each item on its own line with `- `, or write `[ITEM, ITEM]`";
        node.expected("a list", problems).fix(fix);
    }
    node.items()
}

/// Reports a list or mapping with more than `most` items. `what` names them, in the plural.
pub fn at_most(node: &Node, most: usize, what: &str, problems: &mut Problems) -> Option<()> {
    let extra = match &node.value {
        Value::List(items) => items.get(most).map(|item| &item.place),
        Value::Map(entries) => entries.get(most).map(|entry| &entry.place),
        Value::Null | Value::Scalar(_) => None,
    };
    let Some(place) = extra else { return Some(()) };
    problems
        .error(place, format!("there are more than {most} {what}"))
        .fix(format!("remove some {what}"));
    None
}

/// Reads `true` or `false`.
pub fn boolean(node: &Node, problems: &mut Problems) -> Option<bool> {
    Keywords {
        what: "`true` or `false`",
        keywords: &[("true", true), ("false", false)],
    }
    .decode(node, problems)
}

/// The schema of `true` or `false`.
pub fn boolean_schema() -> Json {
    json!({ "type": "boolean" })
}

/// The schema of a text.
pub fn text_schema() -> Json {
    json!({ "type": "string", "minLength": 1 })
}

/// The schema of a whole number in this range.
pub fn number_schema(min: u32, max: u32) -> Json {
    json!({ "type": "integer", "minimum": min, "maximum": max })
}
