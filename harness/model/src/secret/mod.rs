//! Keeps secrets out of everything that Quorate stores or prints.
//!
//! [`mask`] replaces text that matches a secret pattern, and any value registered through
//! [`remember`] or [`learn`]. Events, logs, copied files and terminal output all pass through it.
//! [`Given`] masks more in the answer to one request or command.

mod command;
mod given;
mod known;
mod shapes;
#[cfg(test)]
mod tests;

use std::ops::Range;
use std::sync::LazyLock;

pub use command::{arguments, inputs};
pub use given::{Given, fields, is_public_header, remember_fields, traced_headers};
pub use known::{learn, make_public, mixes_letters_and_digits, remember};
use regex::{Captures, Regex};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
pub use shapes::is_name;

/// The replacement text for a secret.
pub const MASK: &str = "(secret)";

/// Matches a JSON string, or all SHA-256 checksums under a key. A checksum looks like a line of a
/// private key, so only its key tells them apart.
static JSON_STRING: LazyLock<Regex> = LazyLock::new(|| {
    let checksums = r#""sha256":\s*\{(?:\s*"[\w./:-]*":\s*"(?:[0-9a-f]{64}|\(secret\))",?)*\s*\}"#;
    Regex::new(&format!(r#"{checksums}|"(?:[^"\\]|\\.)*""#)).expect("the pattern is valid")
});

/// Replaces every secret in `text` with [`MASK`], preserving the number of lines.
pub fn mask(text: &str) -> String {
    mask_if_secret(text).unwrap_or_else(|| text.to_owned())
}

/// Like [`mask`], but returns `None` if `text` has no secret.
fn mask_if_secret(text: &str) -> Option<String> {
    let secrets = find(text);
    (!secrets.is_empty()).then(|| replace(text, secrets))
}

fn find(text: &str) -> Vec<Range<usize>> {
    [shapes::find(text), known::find(text)].concat()
}

fn replace(text: &str, mut secrets: Vec<Range<usize>>) -> String {
    secrets.sort_by_key(|secret| secret.start);
    let mut masked = String::with_capacity(text.len());
    let mut end = 0;
    for secret in secrets {
        if secret.start >= end {
            masked.push_str(&text[end..secret.start]);
            masked.push_str(MASK);
            end = secret.start;
        }
        if secret.end > end {
            masked.extend(text[end..secret.end].matches('\n'));
            end = secret.end;
        }
    }
    masked + &text[end..]
}

/// Like [`mask`], but keeps the text valid if it is a JSON object or array.
pub fn mask_output(text: &str) -> String {
    if text.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok() {
        JSON_STRING
            .replace_all(text, |string: &Captures<'_>| {
                mask_json_string(&string[0]).unwrap_or_else(|| string[0].to_owned())
            })
            .into_owned()
    } else {
        mask(text)
    }
}

/// Returns a copy of `value` with the secrets in its strings masked.
pub fn masked<T: Serialize + DeserializeOwned + Clone>(value: &T) -> T {
    let mut json = serde_json::to_string(value).unwrap_or_default();
    let strings: Vec<_> = JSON_STRING
        .find_iter(&json)
        .map(|found| found.range())
        .collect();
    let mut masked = value.clone();
    for range in strings.into_iter().rev() {
        let Some(string) = mask_json_string(&json[range.clone()]) else {
            continue;
        };
        let changed = [&json[..range.start], &string, &json[range.end..]].concat();
        // Parsing fails if the string is a field or variant name that happens to match a secret.
        if let Ok(value) = serde_json::from_str(&changed) {
            masked = value;
            json = changed;
        }
    }
    masked
}

/// Masks a match of [`JSON_STRING`]. Returns `None` if it has no secret, or is a list of checksums.
fn mask_json_string(json: &str) -> Option<String> {
    let text: String = serde_json::from_str(json).ok()?;
    Some(serde_json::Value::from(mask_if_secret(&text)?).to_string())
}
