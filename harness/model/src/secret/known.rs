//! Tracks the secret values that this process has read, so that they are masked even when they
//! later appear without any identifying context.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use aho_corasick::AhoCorasick;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use percent_encoding::percent_decode_str;
use regex::Regex;

use super::shapes;

/// Longer values are treated as files: their lines and words are remembered, but not the whole.
const MAX_LENGTH: usize = 1024;

#[derive(Default)]
struct Known {
    spellings: BTreeSet<String>,
    /// Names that must never be masked, even if a Secret contains them.
    public: BTreeSet<String>,
    /// A matcher for `spellings`, rebuilt lazily after each change.
    searcher: Option<AhoCorasick>,
}

/// Masks `value` from now on, including its base64, JSON and URL encodings. If `value` is itself
/// base64, the decoded text is masked too.
pub fn remember(value: &str) {
    known().add(value);
}

/// Like [`remember`], but does not look for secrets inside `value`.
pub(super) fn remember_whole(value: &str) {
    known().add_spellings(value);
}

/// Exempts a name that reports need, such as a machine name, from masking as a known secret.
pub fn make_public(name: &str) {
    let mut known = known();
    if known.public.insert(name.to_owned()) && known.spellings.contains(name) {
        known.searcher = None;
    }
}

/// Remembers every value in `text` that matches a secret pattern.
pub fn learn(text: &str) {
    known().add_all_in(text);
}

/// Returns the byte ranges of known secrets in `text`.
pub(super) fn find(text: &str) -> Vec<Range<usize>> {
    let searcher = known().searcher();
    find_with(&searcher, text)
}

/// Returns the byte ranges of the matches in `text`, even if they are percent-encoded.
pub(super) fn find_with(searcher: &AhoCorasick, text: &str) -> Vec<Range<usize>> {
    let hits = searcher.find_overlapping_iter(text);
    let mut found = Vec::from_iter(hits.map(|hit| hit.range()));
    // Tools differ in which characters they encode, and in the case of the digits.
    if text.contains('%') {
        let (decoded, offsets) = percent_decoded(text);
        let hits = searcher.find_overlapping_iter(&decoded);
        found.extend(hits.map(|hit| offsets[hit.start()]..offsets[hit.end()]));
        found.retain(|range| text.get(range.clone()).is_some());
    }
    found
}

/// Returns the decoded bytes, and the offset in `text` of each of them and of their end.
fn percent_decoded(text: &str) -> (Vec<u8>, Vec<usize>) {
    let decoded = Vec::from_iter(percent_decode_str(text));
    let mut offsets = Vec::with_capacity(decoded.len() + 1);
    let mut offset = 0;
    while offset < text.len() {
        offsets.push(offset);
        offset += match text.as_bytes()[offset..] {
            [b'%', high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => 3,
            _ => 1,
        };
    }
    offsets.push(offset);
    (decoded, offsets)
}

fn known() -> MutexGuard<'static, Known> {
    static KNOWN: LazyLock<Mutex<Known>> = LazyLock::new(|| Mutex::new(Known::of_process()));
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Known {
    /// Collects the secrets in the environment and on the command line.
    fn of_process() -> Self {
        let mut known = Self::default();
        for (name, value) in std::env::vars_os() {
            if shapes::is_name(&name.to_string_lossy()) {
                known.add(&value.to_string_lossy());
            }
            known.add_all_in(&value.to_string_lossy());
        }
        for argument in std::env::args_os() {
            known.add_all_in(&argument.to_string_lossy());
        }
        known
    }

    fn add_all_in(&mut self, text: &str) {
        for range in shapes::find(text) {
            self.add(&text[range]);
        }
    }

    fn add(&mut self, value: &str) {
        let value = value.trim();
        self.add_spellings(value);
        for line in value.lines().map(str::trim) {
            if line.len() >= 16 && !line.contains(' ') {
                self.add_spellings(line);
            }
        }
        // Also remember individual words. Programs print fragments of files such as `.pgpass`, and
        // escape these separators in many different ways.
        for word in value.split(|c: char| c.is_whitespace() || "\"'&,:;<=>".contains(c)) {
            for part in path_of(word)
                .chain([word])
                .filter(|part| looks_generated(part))
            {
                self.add_spellings(part);
            }
        }
        if let Ok(Ok(decoded)) = STANDARD.decode(value).map(String::from_utf8)
            && !decoded.is_empty()
        {
            self.add(&decoded);
            self.add_all_in(&decoded);
        }
    }

    fn add_spellings(&mut self, value: &str) {
        if value.len() > MAX_LENGTH || self.spellings.contains(value) || is_ordinary(value) {
            return;
        }
        self.spellings.extend(spellings(value));
        self.searcher = None;
    }

    fn searcher(&mut self) -> AhoCorasick {
        let secrets = self.spellings.difference(&self.public);
        (self.searcher.get_or_insert_with(|| searcher(secrets))).clone()
    }
}

/// Returns `value` and its JSON, URL and base64 encodings.
pub(super) fn spellings(value: &str) -> Vec<String> {
    let json = serde_json::Value::from(value).to_string();
    let mut spellings = vec![
        value.to_owned(),
        json[1..json.len() - 1].to_owned(),
        value.replace(' ', "+"),
        percent_decode_str(value).decode_utf8_lossy().into_owned(),
    ];
    spellings.extend((0..3).map(|offset| in_base64(value, offset)));
    // The `base64` command wraps at 76 columns. The key pattern matches all but the last line.
    let encoded = in_base64(value, 0);
    let last_line = &encoded[encoded.len() / 76 * 76..];
    if last_line.len() >= 8 {
        spellings.push(last_line.to_owned());
    }
    spellings
}

pub(super) fn searcher(spellings: impl IntoIterator<Item: AsRef<[u8]>>) -> AhoCorasick {
    AhoCorasick::builder()
        .kind(Some(aho_corasick::AhoCorasickKind::NoncontiguousNFA))
        .build(spellings)
        .expect("the secrets are smaller than 2 GiB")
}

/// Returns true for a short word, a number or an address, such as `postgres` or `512Mi`. Masking
/// such a value everywhere would garble the logs, and the context would reveal it anyway.
fn is_ordinary(value: &str) -> bool {
    static WORD: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^(?:[a-z_-]+|(?:[A-Z][a-z]+)+(?:IP)?|v?[0-9.]+[A-Za-z]{0,3}|\$[A-Z_{}]+)$")
            .expect("the pattern is valid")
    });
    let is_cluster_name = value.starts_with("kube-")
        || value == "cluster.local"
        || value.parse::<std::net::IpAddr>().is_ok();
    is_cluster_name || value.len() < 6 || value.len() <= 12 && WORD.is_match(value)
}

/// Returns the path segments if `word` is the tail of a URL, such as `//host/hooks/TOKEN`.
fn path_of(word: &str) -> impl Iterator<Item = &str> {
    let path = word.trim_start_matches('/').split_once('/');
    let path = if word.len() <= MAX_LENGTH { path } else { None };
    path.into_iter()
        .flat_map(|(_, path)| path.split(['/', '?']))
}

/// Returns true if `word` looks like a generated password rather than a name, path or setting.
fn looks_generated(word: &str) -> bool {
    let shortest = if word.contains(char::is_uppercase) {
        10
    } else {
        24
    };
    word.len() >= shortest && word.contains(char::is_numeric) && !word.contains(['.', '/'])
}

/// Returns true for a word such as `k3v9x7`, unless it is a public name such as `master1`.
pub fn mixes_letters_and_digits(word: &str) -> bool {
    word.len() >= 6
        && word.contains(char::is_numeric)
        && word.contains(char::is_alphabetic)
        && !known().public.contains(word)
}

/// Returns the base64 characters that depend only on `value` when it appears at byte `offset`.
fn in_base64(value: &str, offset: usize) -> String {
    let text = " ".repeat(offset) + value;
    let first = (offset * 8).div_ceil(6);
    let end = text.len() * 8 / 6;
    STANDARD_NO_PAD.encode(text)[first..end].to_owned()
}
