//! Reads the files of nginx and keepalived: directives, and blocks of them in braces.

use std::ops::Range;

use super::draft::{Draft, Refusal, Setting};

/// How deeply blocks may be nested.
const DEEPEST: usize = 20;
/// The most characters of a directive that reports show.
const SHOWN: usize = 80;
/// The directives whose value begins with a number. Anything else there is often a placeholder.
const NUMERIC: &str = "virtual_router_id priority advert_int preempt_delay interval timeout weight \
                       rise fall worker_connections proxy_timeout proxy_connect_timeout";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// Directives end with `;`.
    Nginx,
    /// Directives end with their line, and `!` begins a comment too.
    Keepalived,
}

pub(super) struct Directive<'a> {
    /// At least one, without quotes.
    pub(super) words: Vec<&'a str>,
    /// The bytes of all of it, with its block.
    pub(super) range: Range<usize>,
    pub(super) block: Vec<Directive<'a>>,
}

impl<'a> Directive<'a> {
    pub(super) fn name(&self) -> &'a str {
        self.words[0]
    }

    /// The word after the name.
    pub(super) fn value(&self) -> &'a str {
        self.words.get(1).copied().unwrap_or_default()
    }

    /// The directives with this name in its block.
    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &Self> + Clone {
        self.block.iter().filter(move |it| it.name() == name)
    }

    /// The value of the last of them.
    pub(super) fn get(&self, name: &'static str) -> Option<&'a str> {
        self.all(name).last().map(Self::value)
    }

    /// The directive with its values.
    pub(super) fn setting(&self) -> Setting {
        Setting {
            range: self.range.clone(),
            name: self.words.join(" ").chars().take(SHOWN).collect(),
        }
    }

    /// The directive without its values, which may be secret.
    pub(super) fn keyword(&self) -> Setting {
        Setting {
            range: self.range.clone(),
            name: self.name().to_owned(),
        }
    }

    /// Takes it as it is, unless an installer would have filled in a value first.
    pub(super) fn take(&self, draft: &mut Draft) -> Result<(), Refusal> {
        let is_open = |word: &&&str| word.contains("{{") || word.contains("${");
        if let Some(word) = self.words.iter().find(is_open) {
            let problem = format!("Quorate does not know the value of `{word}`");
            return Err(draft.refuse(&self.range, problem, "write its value"));
        }
        let is_number = self
            .value()
            .starts_with(|c: char| c.is_ascii_digit() || "-.".contains(c));
        if is_among(self.name(), NUMERIC) && !is_number {
            let problem = format!("`{}` needs a number", self.name());
            return Err(draft.refuse(&self.range, problem, "write its value"));
        }
        draft.take(&self.setting());
        Ok(())
    }
}

pub(super) fn parse<'a>(
    text: &'a str,
    dialect: Dialect,
    draft: &Draft,
) -> Result<Vec<Directive<'a>>, Refusal> {
    draft.check_size()?;
    let mut parser = Parser {
        text,
        at: 0,
        dialect,
        draft,
    };
    let directives = parser.block(0)?;
    if parser.at < text.len() {
        return Err(parser.refuse(parser.at, "this `}` closes no block", "remove it"));
    }
    Ok(directives)
}

struct Parser<'a, 'b> {
    text: &'a str,
    at: usize,
    dialect: Dialect,
    draft: &'b Draft,
}

impl<'a> Parser<'a, '_> {
    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn refuse(&self, at: usize, problem: &str, fix: &str) -> Refusal {
        self.draft.refuse(&(at..self.text.len()), problem, fix)
    }

    /// Reads up to the next `}` or the end.
    fn block(&mut self, depth: usize) -> Result<Vec<Directive<'a>>, Refusal> {
        if depth > DEEPEST {
            return Err(self.refuse(self.at, "blocks are nested too deeply", "close some"));
        }
        let mut directives = Vec::new();
        loop {
            self.skip_space();
            if self.rest().is_empty() || self.rest().starts_with('}') {
                return Ok(directives);
            }
            directives.push(self.directive(depth)?);
        }
    }

    fn directive(&mut self, depth: usize) -> Result<Directive<'a>, Refusal> {
        let start = self.at;
        let mut end = start;
        let mut words = Vec::new();
        while let Some(word) = self.word()? {
            words.push(word);
            end = self.at;
            self.skip_space();
            if self.dialect == Dialect::Keepalived && self.text[end..self.at].contains('\n') {
                break;
            }
        }
        if words.is_empty() {
            return Err(self.refuse(
                start,
                "a directive must begin with its name",
                "add the name",
            ));
        }
        let mut block = Vec::new();
        if self.rest().starts_with('{') && !self.rest().starts_with("{{") && !self.is_at_tag() {
            self.at += 1;
            block = self.block(depth + 1)?;
            if self.rest().is_empty() {
                return Err(self.refuse(start, "this block does not end", "add `}` at its end"));
            }
            self.at += 1;
            end = self.at;
        } else if self.dialect == Dialect::Nginx {
            if !self.rest().starts_with(';') {
                return Err(self.refuse(start, "this directive does not end", "add `;`"));
            }
            self.at += 1;
            end = self.at;
        }
        Ok(Directive {
            words,
            range: start..end,
            block,
        })
    }

    fn is_at_tag(&self) -> bool {
        ["{%", "%{", "<%"]
            .iter()
            .any(|tag| self.rest().starts_with(tag))
    }

    fn begins_comment(&self, c: char) -> bool {
        c == '#' || c == '!' && self.dialect == Dialect::Keepalived
    }

    /// Skips comments too.
    fn skip_space(&mut self) {
        loop {
            let rest = self.rest().trim_start();
            self.at = self.text.len() - rest.len();
            if !rest.starts_with(|c| self.begins_comment(c)) {
                return;
            }
            self.at += rest.find('\n').unwrap_or(rest.len());
        }
    }

    /// Reads a word, if one begins here. A placeholder such as `{{ address }}` is part of a word.
    fn word(&mut self) -> Result<Option<&'a str>, Refusal> {
        if self.is_at_tag() {
            let fix =
                "use the file that your installer made from it, such as the one on your balancer";
            return Err(self.refuse(self.at, "this file is a template", fix));
        }
        let start = self.at;
        if let Some(quote) = self.rest().chars().next().filter(|c| "\"'".contains(*c)) {
            return self.quoted(quote).map(Some);
        }
        while let Some(c) = self.rest().chars().next() {
            let ends = match self.dialect {
                Dialect::Nginx => c == ';',
                Dialect::Keepalived => self.begins_comment(c),
            };
            if self.rest().starts_with("{{") {
                self.skip_past("}}")?;
            } else if self.rest().starts_with("${") {
                self.skip_past("}")?;
            } else if ends || c.is_whitespace() || "{}".contains(c) {
                break;
            } else {
                self.at += c.len_utf8();
            }
        }
        Ok((self.at > start).then(|| &self.text[start..self.at]))
    }

    fn skip_past(&mut self, end: &str) -> Result<(), Refusal> {
        let Some(length) = self.rest().find(end) else {
            return Err(self.refuse(self.at, "this placeholder does not end", "write its value"));
        };
        self.at += length + end.len();
        Ok(())
    }

    fn quoted(&mut self, quote: char) -> Result<&'a str, Refusal> {
        let inside = &self.rest()[1..];
        let mut characters = inside.char_indices();
        while let Some((length, c)) = characters.next() {
            if c == '\\' {
                characters.next();
            } else if c == quote {
                self.at += length + 2;
                return Ok(&inside[..length]);
            }
        }
        Err(self.refuse(self.at, "this string does not end", "add the closing quote"))
    }
}

/// Whether a word is in a list of words. One that ends with `*` stands for all that begin so.
pub(super) fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|known| match known.strip_suffix('*') {
        Some(start) => word.starts_with(start),
        None => word == known,
    })
}

/// The text that a table has for a word. Its rows begin with a list of words.
pub(super) fn look_up(word: &str, table: &[(&str, &'static str)]) -> Option<&'static str> {
    let row = table.iter().find(|(list, _)| is_among(word, list));
    row.map(|(_, text)| *text)
}
