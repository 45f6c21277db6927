//! Masks what the user gave to one request or command in its answer.
//!
//! An answer is short and often repeats its input, so even a word such as `admin` is masked there.
//! In the logs of a whole cluster, masking such a word would destroy unrelated lines.

use std::fmt;
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use regex::Regex;
use serde_json::Value;

use super::known;

/// Shorter values are flags or counts.
const MIN_LENGTH: usize = 3;
/// Shorter values are masked only as whole words, and shorter numbers only as whole values.
const DISTINCTIVE_LENGTH: usize = 6;
/// The headers that describe a request, as opposed to its sender.
const PUBLIC_HEADERS: [&str; 5] = [
    "accept",
    "content-length",
    "content-type",
    "host",
    "user-agent",
];

/// The values that one request or command was given.
#[derive(Clone, Default)]
pub struct Given(Option<AhoCorasick>);

impl<S: AsRef<str>> FromIterator<S> for Given {
    fn from_iter<I: IntoIterator<Item = S>>(values: I) -> Self {
        let mut spellings = Vec::new();
        for value in values {
            for line in value.as_ref().lines().map(str::trim) {
                match line.len() {
                    ..MIN_LENGTH => {}
                    MIN_LENGTH..DISTINCTIVE_LENGTH => spellings.push(line.to_owned()),
                    _ => spellings.extend(known::spellings(line)),
                }
            }
        }
        Self(Some(known::searcher(spellings)))
    }
}

impl Given {
    /// Like [`mask`](super::mask), and also masks these values.
    pub fn mask(&self, text: &str) -> String {
        let mut secrets = super::find(text);
        if let Some(searcher) = &self.0 {
            let found = known::find_with(searcher, text).into_iter();
            secrets.extend(found.filter(|range| {
                range.len() >= DISTINCTIVE_LENGTH
                    || !text[..range.start].ends_with(char::is_alphanumeric)
                        && !text[range.end..].starts_with(char::is_alphanumeric)
            }));
        }
        super::replace(text, secrets)
    }
}

impl fmt::Debug for Given {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Given")
    }
}

/// Returns true if the value of this HTTP header is no secret.
pub fn is_public_header(name: &str) -> bool {
    PUBLIC_HEADERS.contains(&name.to_ascii_lowercase().as_str())
}

/// Returns `value` and the parts that a program may print alone, such as the token after `Bearer`,
/// one cookie, or one field of a form or of JSON.
pub fn fields(value: &str) -> Vec<String> {
    let mut parts = Vec::new();
    match serde_json::from_str(value) {
        Ok(json @ (Value::Object(_) | Value::Array(_))) => add_leaves(&json, &mut parts),
        _ => {
            for word in value.split(|c: char| c.is_whitespace() || "&;,<>()\"'".contains(c)) {
                parts.push(word.to_owned());
                if let Some((_, rest)) = word.split_once(['=', ':']) {
                    parts.extend([rest.to_owned(), rest.replace('+', " ")]);
                    parts.extend(rest.split(['=', ':', '@']).map(str::to_owned));
                }
            }
        }
    }
    parts.retain(|part| part.len() >= DISTINCTIVE_LENGTH || part.contains(char::is_alphabetic));
    parts.push(value.to_owned());
    parts
}

fn add_leaves(json: &Value, parts: &mut Vec<String>) {
    match json {
        Value::Object(map) => map.values().for_each(|it| add_leaves(it, parts)),
        Value::Array(items) => items.iter().for_each(|it| add_leaves(it, parts)),
        Value::String(text) => parts.extend(fields(text)),
        Value::Number(number) => parts.push(number.to_string()),
        Value::Bool(_) | Value::Null => {}
    }
}

/// Masks the [`fields`] of a request's header or body everywhere from now on. Spares the names,
/// paths and times that also occur in reports and logs, such as `shop-web` and `/cart`.
pub fn remember_fields(value: &str) {
    static COMMON: LazyLock<Regex> = LazyLock::new(|| {
        let name = r"(?:https?:)?(?://)?[a-z]+[0-9]{0,2}(?:[-.][a-z]*[0-9]{0,2})+(?::[0-9]+)?";
        let path = r"(?:/[a-z-]*[0-9]?)*";
        let time = r"(?:[0-9]{4}-[0-9]{2}-)?[0-9]{2}(?:[T:][0-9:.+-]+Z?)?";
        Regex::new(&format!("^(?:(?:{name})?{path}|{time})$")).expect("the pattern is valid")
    });
    for field in fields(value) {
        if !COMMON.is_match(&field) {
            known::remember_whole(field.trim());
        }
    }
}

/// Returns the [`fields`] of the headers in a tool's trace of its requests, and of the cookies that
/// the responses set. Tools repeat these values in lines of their own format.
pub fn traced_headers(output: &str) -> Vec<String> {
    static HEADER: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?mi-u)^> ([\w-]+): (?u:(.+))|(set-cookie): (?u:([^;\n]+))")
            .expect("the pattern is valid")
    });
    let headers = HEADER.captures_iter(output).map(|it| it.extract().1);
    headers
        .filter(|[name, _]| !is_public_header(name))
        .flat_map(|[_, value]| fields(value))
        .collect()
}
