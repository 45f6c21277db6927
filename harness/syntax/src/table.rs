//! Declarative descriptions of YAML mappings: their keys, documentation and allowed values.
//!
//! One [`Table`] drives both decoding and the JSON Schema, so the two cannot diverge. A
//! decoder calls [`Table::open`] to validate the keys, then [`Fields::read`] for each value.

use quorate_model::source::Place;
use quorate_model::text::quoted;
use serde_json::{Map, Value as Json, json};

use crate::diagnostic::{nearest, suggest};
use crate::{MapEntry, Node, Problems, Value, known_failure, listed};

/// The number of keys to search for a typo in an unrecognized mapping. No step or check has more.
const MAX_KEYS: usize = 10;

/// The declaration of one key in a mapping.
#[derive(Clone, Copy)]
pub struct Field {
    /// The key as written in YAML.
    pub name: &'static str,
    pub(crate) doc: &'static str,
    /// Whether omitting the key is an error.
    pub required: bool,
    /// An example `key: value` pair, for error messages.
    pub example: &'static str,
    /// Returns the JSON Schema for the value.
    pub schema: fn() -> Json,
}

impl Field {
    /// Declares a required key. The key's name is taken from `example`, such as `"role: master"`.
    pub const fn required(example: &'static str, doc: &'static str, schema: fn() -> Json) -> Self {
        Self {
            name: Self::name_in(example),
            example,
            doc,
            required: true,
            schema,
        }
    }

    /// Returns the key of an example such as `"role: master"`.
    pub const fn name_in(example: &'static str) -> &'static str {
        let mut end = 0;
        while example.as_bytes()[end] != b':' {
            end += 1;
        }
        example.split_at(end).0
    }

    /// Declares an optional key.
    pub const fn optional(example: &'static str, doc: &'static str, schema: fn() -> Json) -> Self {
        Self {
            required: false,
            ..Self::required(example, doc, schema)
        }
    }
}

/// The declaration of a mapping's keys.
#[derive(Clone, Copy)]
pub struct Table {
    /// The name of the mapping in messages, such as `a machine`.
    pub display_name: &'static str,
    /// The keys, in the order in which the reference lists them.
    pub fields: &'static [Field],
}

/// A mapping that has been validated against its [`Table`].
pub struct Fields<'a> {
    table: Table,
    node: &'a Node,
}

impl Table {
    /// Validates a mapping, reporting unknown and missing keys. The valid keys remain readable.
    pub fn open<'a>(&self, node: &'a Node, problems: &mut Problems) -> Option<Fields<'a>> {
        self.open_part(node, true, problems)
    }

    /// Like [`open`](Self::open), but reports missing keys only if `complete` is true.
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
            unknown_key(entry, self.display_name, self.fields, problems);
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
            let problem = format!("missing key{s} {names} in {}", self.display_name);
            problems
                .error(&node.place, problem)
                .fix(format!("add the missing key{s}, for example {examples}"));
        }
        Some(Fields { table: *self, node })
    }

    /// Returns true if the table declares `key`.
    pub fn has(&self, key: &str) -> bool {
        self.keys().any(|known| known == key)
    }

    fn keys(&self) -> impl Iterator<Item = &'static str> + Clone {
        self.fields.iter().map(|field| field.name)
    }

    /// Returns the JSON Schema for the mapping.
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
            .filter(|field| field.required)
            .map(|field| field.name)
            .collect();
        let mut schema =
            json!({ "type": "object", "properties": properties, "additionalProperties": false });
        if !required.is_empty() {
            schema["required"] = json!(required);
        }
        schema
    }
}

/// Reports a value that should have been a mapping.
fn not_a_mapping(what: &str, example: &str, node: &Node, problems: &mut Problems) {
    let fix = match node.value {
        Value::Null => {
            format!("indent the nested keys, or use an inline value such as `{example}`")
        }
        _ => format!("for example: `{example}`"),
    };
    node.expected(what, problems).fix(fix);
}

/// Reports an unknown key. Suggests the closest known key, or else lists all known keys.
fn unknown_key(entry: &MapEntry, what: &str, known: &[Field], problems: &mut Problems) {
    crate::yaml::learn_unknown(&entry.value);
    // In braces, a comma ends a value, and the rest of a password becomes a key.
    if entry.place.source.is_secret
        && matches!(entry.value.value, Value::Null)
        && !entry.key.contains(':')
    {
        problems
            .error(
                &entry.place,
                format!("unknown key without a value in {what}"),
            )
            .fix(
                "remove the key, or put quotes around the value before it if that contains a comma",
            );
        return;
    }
    let names = known.iter().map(|field| field.name);
    let nearest = match entry.key.as_str() {
        // Other tools use these names for Quorate's steps.
        "shutdown" => Some("stop"),
        "freeze" => Some("pause"),
        "disconnect" => Some("isolate"),
        "heal" | "unpause" => Some("restore"),
        key => nearest(key, names.clone()),
    };
    let fix = match known.iter().find(|field| Some(field.name) == nearest) {
        _ if entry.key.contains(':') => "put a space after the colon".to_owned(),
        _ if entry.key.replace('_', "-") == known_failure::KEY => {
            "put `known-failure: LINK` below the step or invariant that fails, aligned with its first key".to_owned()
        }
        _ if entry.key == "namespace" && names.clone().any(|name| ["deployment", "statefulset", "daemonset"].contains(&name)) => {
            "prefix the name with the namespace, for example `deployment: shop/web`".to_owned()
        }
        _ if entry.key == "except" => {
            "put `except` below an entry of `always`, aligned with the entry's first key".to_owned()
        }
        _ if entry.key == "within" && names.clone().eq(["expect"]) => {
            "move `within` inside `expect`, as in `expect: { nodes: ready, within: 2m }`".to_owned()
        }
        Some(Field { name, example, .. }) => {
            format!("did you mean `{name}`? For example: `{example}`")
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
    /// Returns the position of the mapping.
    pub fn place(&self) -> &'a Place {
        &self.node.place
    }

    /// Returns the value of a key, if present.
    ///
    /// # Panics
    /// Panics if the table does not declare the key.
    pub fn get(&self, name: &'static str) -> Option<&'a Node> {
        assert!(
            self.table.has(name),
            "`{name}` is not a key of {}",
            self.table.display_name
        );
        self.node.get(name)
    }

    /// Decodes the value of a key. Returns `None` if the key is absent or invalid. An invalid value
    /// adds an error that rejects the file, so callers can safely fall back to a default.
    pub fn read<T>(
        &self,
        name: &'static str,
        problems: &mut Problems,
        decode: impl FnOnce(&'a Node, &mut Problems) -> Option<T>,
    ) -> Option<T> {
        decode(self.get(name)?, problems)
    }
}

/// A choice between several kinds of mapping, each identified by the first key of its table.
pub struct TableUnion {
    /// The collective name in messages, such as `a check`.
    pub display_name: &'static str,
    /// A valid example, for messages.
    pub example: &'static str,
    /// The alternatives.
    pub tables: Vec<Table>,
}

impl TableUnion {
    /// Finds the table that matches a mapping, and validates the mapping against it. Returns the
    /// identifying key and the fields.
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
                Some(entry) => unknown_key(entry, self.display_name, &known, problems),
                None => not_a_mapping(self.display_name, self.example, node, problems),
            }
            return None;
        };
        let is_other = |entry: &&MapEntry| {
            !table.has(&entry.key) && keys.clone().any(|other| other == entry.key)
        };
        if let Some(other) = entries.iter().find(is_other) {
            let problem = format!(
                "{} cannot have both `{key}` and `{}`",
                self.display_name, other.key
            );
            problems
                .error(&other.place, problem)
                .fix("move one of the keys to a separate entry");
            return None;
        }
        Some((key, table.open(node, problems)?))
    }

    /// Returns the JSON Schema that accepts exactly one of the alternatives.
    pub fn schema(&self) -> Json {
        json!({ "oneOf": self.tables.iter().map(Table::schema).collect::<Vec<_>>() })
    }
}

/// The keywords that a value can be, each mapped to a `T`.
pub struct Keywords<T: 'static> {
    /// The name of the value in messages, such as `a role`.
    pub display_name: &'static str,
    /// Each keyword with its value.
    pub keywords: &'static [(&'static str, T)],
}

impl<T: Clone> Keywords<T> {
    /// Looks up a keyword.
    pub fn get(&self, word: &str) -> Option<T> {
        self.keywords
            .iter()
            .find(|(known, _)| *known == word)
            .map(|(_, value)| value.clone())
    }

    /// Decodes a keyword. For any other value, reports an error with a suggestion.
    pub fn decode(&self, node: &Node, problems: &mut Problems) -> Option<T> {
        let fix = suggest(
            node.scalar().unwrap_or_default(),
            self.keywords.iter().map(|(word, _)| *word),
        );
        node.parse(self.display_name, &fix, problems, |word| self.get(word))
    }

    /// Returns the JSON Schema that accepts only these keywords.
    pub fn schema(&self) -> Json {
        json!({ "enum": self.keywords.iter().map(|(word, _)| *word).collect::<Vec<_>>() })
    }
}

/// Decodes a string that is not blank.
pub fn text<'a>(node: &'a Node, problems: &mut Problems) -> Option<&'a str> {
    let fix = match node.value {
        Value::List(_) | Value::Map(_) => {
            "write a single value, and quote it if it contains brackets, braces or a colon"
        }
        Value::Null | Value::Scalar(_) => "add a non-empty value after the key",
    };
    node.parse("a string", fix, problems, |text| {
        Some(text).filter(|text| !text.trim().is_empty())
    })
}

/// Decodes an integer in `min..=max`.
pub fn number<T: TryFrom<u32>>(
    node: &Node,
    min: u32,
    max: u32,
    problems: &mut Problems,
) -> Option<T> {
    let what = format!("an integer from {min} to {max}");
    let parse = |text: &str| {
        text.parse()
            .ok()
            .filter(|number| (min..=max).contains(number))?
            .try_into()
            .ok()
    };
    node.parse(&what, "use a number in this range", problems, parse)
}

/// Decodes a TCP or UDP port.
pub fn port_number(node: &Node, problems: &mut Problems) -> Option<u16> {
    let fix = "use a port number, such as `443`";
    node.parse("an integer from 1 to 65535", fix, problems, |text| {
        text.parse::<u16>().ok().filter(|port| *port != 0)
    })
}

/// Returns the items of a list, or reports an error if the value is not a list.
pub fn list<'a>(node: &'a Node, problems: &mut Problems) -> Option<&'a [Node]> {
    if node.items().is_none() {
        let fix = "start each item on its own line with `- `, or use `[ITEM, ITEM]`";
        node.expected("a list", problems).fix(fix);
    }
    node.items()
}

/// Reports an error if a list or mapping has more than `max` items. `what` is their plural name.
pub fn at_most(node: &Node, max: usize, what: &str, problems: &mut Problems) -> Option<()> {
    let extra = match &node.value {
        Value::List(items) => items.get(max).map(|item| &item.place),
        Value::Map(entries) => entries.get(max).map(|entry| &entry.place),
        Value::Null | Value::Scalar(_) => None,
    };
    let Some(place) = extra else { return Some(()) };
    problems
        .error(place, format!("there are more than {max} {what}"))
        .fix(format!("remove some {what}"));
    None
}

/// Decodes `true` or `false`.
pub fn boolean(node: &Node, problems: &mut Problems) -> Option<bool> {
    if let Some(text @ ("True" | "TRUE" | "False" | "FALSE")) = node.scalar() {
        return Some(text.starts_with('T'));
    }
    Keywords {
        display_name: "`true` or `false`",
        keywords: &[("true", true), ("false", false)],
    }
    .decode(node, problems)
}

/// Returns the JSON Schema for a boolean.
pub fn boolean_schema() -> Json {
    json!({ "type": "boolean" })
}

/// Returns the JSON Schema for a non-empty string.
pub fn text_schema() -> Json {
    json!({ "type": "string", "minLength": 1 })
}

/// Returns the JSON Schema for an integer in `min..=max`.
pub fn number_schema(min: u32, max: u32) -> Json {
    json!({ "type": "integer", "minimum": min, "maximum": max })
}
