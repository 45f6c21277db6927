//! Finds the values that a user's shell command passes to its programs.

use std::path::Path;
use std::sync::LazyLock;

use regex::Regex;

use super::{fields, known};

/// Larger files are programs or data, not credentials.
const MAX_FILE_BYTES: u64 = 64 << 10;

/// The shell's syntax in `$NAME` and `${NAME:-default}`.
static EXPANSION: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?-u)\$\{\w+(?::?[-=+])?|\$\w+|\}").expect("the pattern is valid")
});

/// Returns the [`fields`] of a command's arguments. The names of programs, of options and of the
/// files in `directory` are not among them.
pub fn arguments(command: &str, directory: &Path) -> Vec<String> {
    let mut values = Vec::new();
    for word in words_after_programs(command) {
        let value = match word.strip_prefix("--") {
            Some(option) => option.split_once('=').map_or("", |(_, value)| value),
            None => &word,
        };
        // A short option may have its value attached, as in `-pVALUE`.
        let attached = value.strip_prefix('-').map(|rest| rest.get(1..));
        if !directory.join(value).is_file() && !value.is_empty() && attached != Some(Some("")) {
            values.extend(fields(value));
            values.extend(attached.flatten().map(str::to_owned));
            // The program gets the text between the expansions, and may print it with escapes.
            values.extend(EXPANSION.split(value).map(str::to_owned));
            values.push(value.replace('\\', r"\\"));
        }
    }
    values
}

/// Returns what a command reads from the environment, and from the files that it names: the whole
/// of a file with one word, and the generated values in a script.
pub fn inputs(command: &str, directory: &Path) -> Vec<String> {
    let mut values = variables(command);
    for name in command.split(|c: char| c.is_whitespace() || ";&|()<>`'\"=@".contains(c)) {
        let path = directory.join(name);
        if path
            .metadata()
            .is_ok_and(|file| file.is_file() && file.len() <= MAX_FILE_BYTES)
            && let Ok(bytes) = std::fs::read(path)
            && let (text, _, false) = encoding_rs::UTF_8.decode(&bytes)
        {
            let is_one_word = !text.trim().contains(char::is_whitespace);
            let is_secret = |field: &String| is_one_word || known::mixes_letters_and_digits(field);
            let words = text.split_whitespace().flat_map(fields);
            values.extend(words.filter(is_secret));
            values.extend(variables(&text));
        }
    }
    values
}

/// Returns the values of the environment variables that `script` expands.
fn variables(script: &str) -> Vec<String> {
    let names = script.split('$').skip(1).filter_map(|rest| {
        let is_end = |c: char| !c.is_ascii_alphanumeric() && c != '_';
        rest.trim_prefix('{').split(is_end).next()
    });
    names.flat_map(std::env::var).collect()
}

/// Splits a command into words as a shell does, without expanding them, and drops each program.
fn words_after_programs(command: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quote = None;
    let mut expects_program = true;
    let mut characters = command.chars().chain(['\n']);
    while let Some(character) = characters.next() {
        match (quote, character) {
            (None | Some('"'), '\\') => match characters.next() {
                Some('\n') | None => {}
                Some(next) if quote.is_none() || "$`\"\\".contains(next) => word.push(next),
                Some(next) => word.extend(['\\', next]),
            },
            (None, '\'' | '"') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            (None, _) if character.is_whitespace() || ";&|()<>".contains(character) => {
                let word = std::mem::take(&mut word);
                if expects_program && !word.contains('=') {
                    expects_program = word.is_empty();
                } else if !word.is_empty() {
                    words.push(word);
                }
                expects_program |= ";&|(\n".contains(character);
            }
            _ => word.push(character),
        }
    }
    // A quote in a comment or a here-document is never closed.
    words.extend(word.split_whitespace().map(str::to_owned));
    words
}
