//! Finds the variables that Bash would expand in a command. This is no parser: Bash has accepted
//! the command already, and only quotes, comments and here-documents matter.

use std::ops::Range;

/// The places of `$NAME` and `${NAME` in a command, without those that have a default.
pub(super) fn expansions(command: &str) -> Vec<Range<usize>> {
    let mut scanner = Scanner {
        text: command,
        ..Scanner::default()
    };
    while let Some(c) = scanner.take() {
        scanner.read(c);
    }
    scanner.found
}

#[derive(Default)]
struct Scanner<'a> {
    text: &'a str,
    at: usize,
    /// The open double quotes and parentheses.
    open: Vec<char>,
    /// The words that end the here-documents of this line, as they are written.
    documents: Vec<&'a str>,
    found: Vec<Range<usize>>,
}

impl<'a> Scanner<'a> {
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn take(&mut self) -> Option<char> {
        let c = self.rest().chars().next()?;
        self.at += c.len_utf8();
        Some(c)
    }

    fn take_while(&mut self, goes_on: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let length = rest.find(|c| !goes_on(c)).unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    fn skip(&mut self, prefix: &str) -> bool {
        let is_there = self.rest().starts_with(prefix);
        if is_there {
            self.at += prefix.len();
        }
        is_there
    }

    fn read(&mut self, c: char) {
        let is_quoted = self.open.last() == Some(&'"');
        match c {
            '\\' => _ = self.take(),
            '$' if self.skip("(") => self.open.push('('),
            '$' if !is_quoted && self.skip("'") => self.skip_escaped_quote(),
            '$' => self.variable(),
            '"' if is_quoted => _ = self.open.pop(),
            _ if is_quoted => {}
            '"' | '(' => self.open.push(c),
            ')' => _ = self.open.pop(),
            '\'' => {
                self.take_while(|c| c != '\'');
                self.take();
            }
            '#' if self.begins_word() => _ = self.take_while(|c| c != '\n'),
            '<' if self.skip("<<") => {}
            '<' if self.skip("<") => self.announce_document(),
            '\n' => {
                for end in std::mem::take(&mut self.documents) {
                    self.document(end);
                }
            }
            _ => {}
        }
    }

    /// Whether the character that was just read begins a word.
    fn begins_word(&self) -> bool {
        let before = self.text[..self.at].chars().nth_back(1);
        before.is_none_or(|c| c.is_whitespace() || ";&|(".contains(c))
    }

    /// Skips the rest of `$'…'`.
    fn skip_escaped_quote(&mut self) {
        while let Some(c) = self.take().filter(|c| *c != '\'') {
            if c == '\\' {
                self.take();
            }
        }
    }

    /// Reads what follows a `$`.
    fn variable(&mut self) {
        let start = self.at - 1;
        if self.skip("$") {
            return;
        }
        let has_braces = self.skip("{");
        let name = self.take_while(|c| c.is_ascii_alphanumeric() || c == '_');
        let rest = self.rest();
        let operator = rest.strip_prefix(':').unwrap_or(rest);
        let has_default = has_braces && operator.starts_with(['-', '=', '+', '?']);
        if name.starts_with(|c: char| !c.is_ascii_digit()) && !has_default {
            self.found.push(start..self.at);
        }
    }

    /// Reads what follows `<<`, which may also shift a number.
    fn announce_document(&mut self) {
        self.skip("-");
        self.take_while(|c| c == ' ');
        let end = self.take_while(|c| !c.is_whitespace() && !";&|()<>$".contains(c));
        if end.starts_with(|c: char| !c.is_ascii_digit()) {
            self.documents.push(end);
        }
    }

    /// Reads a here-document. Bash expands nothing in it if its end is quoted.
    fn document(&mut self, end: &str) {
        let word = end.replace(['\'', '"', '\\'], "");
        while self
            .rest()
            .lines()
            .next()
            .is_some_and(|it| it.trim() != word)
        {
            while let Some(c) = self.take().filter(|c| *c != '\n') {
                match c {
                    '\\' if !self.rest().starts_with('\n') => _ = self.take(),
                    '$' if word == end => self.variable(),
                    _ => {}
                }
            }
        }
    }
}
