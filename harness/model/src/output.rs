//! Sanitized stdout and stderr, which mask secrets and strip all escape sequences except colors.
//!
//! Reports quote untrusted text from machines, processes and files. An escape sequence in that text
//! could clear the screen or write to the clipboard. All output goes through this module, so
//! formatting code does not need to escape anything.
//!
//! A reader such as `head` may close a stream early. Further output is then dropped without an
//! error, so that every command still writes its files and decides its own exit code.

use std::fmt;
use std::io::{Error, ErrorKind, Result, Write};

use crate::secret;

/// A writer that masks secrets, control characters and all escape sequences except colors.
pub struct SanitizingWriter<W>(pub W);

/// Returns sanitized stdout, with colors if the terminal supports them.
#[expect(clippy::disallowed_methods, reason = "wrapped in `SanitizingWriter`")]
pub fn stdout() -> SanitizingWriter<anstream::Stdout> {
    SanitizingWriter(anstream::stdout())
}

/// Returns sanitized stderr, with colors if the terminal supports them.
#[expect(clippy::disallowed_methods, reason = "wrapped in `SanitizingWriter`")]
pub fn stderr() -> SanitizingWriter<anstream::Stderr> {
    SanitizingWriter(anstream::stderr())
}

/// Prints an XML or HTML document whose values are already masked. Masking the finished document
/// could remove some of its markup.
#[expect(
    clippy::disallowed_methods,
    reason = "the caller has masked the values"
)]
pub fn print_markup(document: &str) -> Result<()> {
    unless_closed(anstream::stdout().write_all(safe(document).as_bytes()))
}

/// Turns the error for a stream that its reader has closed into a success.
fn unless_closed(written: Result<()>) -> Result<()> {
    written.or_else(|error| match error.kind() {
        ErrorKind::BrokenPipe | ErrorKind::ConnectionReset => Ok(()),
        kind => Err(Error::new(
            kind,
            format!("cannot write the output: {error}"),
        )),
    })
}

/// Prints a line to stderr. Ignores errors, because a full disk must not stop a run or a cleanup.
pub fn say(line: impl fmt::Display) {
    let _ = writeln!(stderr(), "{line}");
}

/// Strips the error number from a message such as `No such file or directory (os error 2)`.
pub fn without_number(error: &str) -> String {
    let parts = error
        .split_once(" (os error ")
        .and_then(|(text, rest)| Some([text, rest.split_once(')')?.1]));
    parts.map_or(error.to_owned(), |parts| parts.concat())
}

impl<W: Write> Write for SanitizingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        let text = secret::mask_output(&String::from_utf8_lossy(bytes));
        unless_closed(self.0.write_all(safe(&text).as_bytes()))?;
        Ok(bytes.len())
    }

    /// Formats the whole text first, because a color code or secret split across writes would be
    /// missed.
    fn write_fmt(&mut self, text: fmt::Arguments<'_>) -> Result<()> {
        self.write_all(text.to_string().as_bytes())
    }

    fn flush(&mut self) -> Result<()> {
        unless_closed(self.0.flush())
    }
}

/// Replaces control characters with question marks, except for line breaks, tabs and color codes.
pub fn safe(text: &str) -> String {
    let mut parts = text.split('\u{1b}');
    let mut safe: String = parts
        .next()
        .unwrap_or_default()
        .chars()
        .map(visible)
        .collect();
    for part in parts {
        safe.push(if is_color(part) { '\u{1b}' } else { '?' });
        safe.extend(part.chars().map(visible));
    }
    without_ci_commands(safe)
}

/// GitHub Actions executes a line such as `::error::`, and both it and Azure Pipelines `##[…]`.
fn without_ci_commands(text: String) -> String {
    if !text.contains("::") && !text.contains("##") {
        return text;
    }
    let lines = text.split_inclusive('\n').map(|line| {
        let shown = anstream::adapter::strip_str(line).to_string();
        let command = shown.trim_start().strip_prefix("::");
        let count = usize::from(command.is_some_and(|rest| rest.contains("::")));
        line.replacen("::", ": :", count)
            .replace("##[", "## [")
            .replace("##vso[", "## vso[")
    });
    lines.collect()
}

/// Returns true if the text after an escape character starts with a color code, such as `[1;31m`.
fn is_color(text: &str) -> bool {
    let codes = text
        .strip_prefix('[')
        .and_then(|rest| rest.split_once('m'))
        .map(|(codes, _)| codes);
    codes.is_some_and(|codes| {
        codes
            .bytes()
            .all(|byte| byte.is_ascii_digit() || byte == b';')
    })
}

/// Replaces a character that could control the terminal or change the text direction.
pub(crate) fn visible(c: char) -> char {
    match c {
        '\n' | '\t' => c,
        '\r' => ' ',
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => '?',
        c if c.is_control() => '?',
        c => c,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sanitizing_writer_passes_only_color_escapes() {
        for (text, shown) in [
            ("a\tb\nü", "a\tb\nü"),
            (
                "\u{1b}[1m\u{1b}[38;2;1;2;3mred\u{1b}[0m",
                "\u{1b}[1m\u{1b}[38;2;1;2;3mred\u{1b}[0m",
            ),
            ("\u{1b}]0;title\u{7}", "?]0;title?"),
            ("\u{1b}]52;c;cm0gLXJm\u{1b}\\", "?]52;c;cm0gLXJm?\\"),
            ("\u{1b}[2J\u{1b}[Hm", "?[2J?[Hm"),
            ("\u{9b}2J\u{8}\u{202e}", "?2J??"),
            ("PASSED\rFAILED\u{1b}", "PASSED FAILED?"),
        ] {
            let mut written = Vec::new();
            write!(SanitizingWriter(&mut written), "{text}").unwrap();
            assert_eq!(String::from_utf8(written).unwrap(), shown);
        }
    }

    #[test]
    fn text_cannot_be_a_command_for_a_ci_system() {
        assert_eq!(
            safe("a\n  ::error::x\n\u{1b}[1m::stop-commands::y ##[group]"),
            "a\n  : :error::x\n\u{1b}[1m: :stop-commands::y ## [group]"
        );
        assert_eq!(
            safe("::1 localhost\nsuite::ci::kill"),
            "::1 localhost\nsuite::ci::kill"
        );
    }
}
