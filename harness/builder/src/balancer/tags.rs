//! The part of Jinja that load balancer templates may use.
//!
//! Fuel stops long loops and long text, but it does not see everything. A long chain of operators
//! overflows the stack of the compiler. A list that contains another list twice, 50 levels deep,
//! costs almost no fuel, but printing it never ends. So a file has only short tags, and no way to
//! build or extend a list.

use std::sync::Arc;

use minijinja::machinery::{Span, Token, tokenize};
use minijinja::syntax::SyntaxConfig;
use minijinja::{Environment, ErrorKind, Value, filters, tests};
use quorate_model::problem::Problem;
use quorate_model::source::{MAX_BYTES, Place, Source};
use quorate_model::text::{format_size, quoted};
use quorate_remote::template::render_in;

use super::TemplateError;

/// The most words and symbols in all tags of a file. The default configuration has a tenth of this.
const MAX_TOKENS: usize = 1000;
/// The longest string in a tag, in bytes.
const MAX_STRING_BYTES: usize = 200;

/// Statements that could build nested values, keep a long text for repeated use, or need other
/// files.
const UNSUPPORTED: [&str; 11] = [
    "set", "with", "do", "macro", "call", "filter", "block", "extends", "include", "import", "from",
];

pub(super) fn render(template: &Arc<Source>, values: &Value) -> Result<String, TemplateError> {
    check(template)?;
    let text = render_in(environment(), &template.text, values.clone()).map_err(|error| {
        let range = error.range().unwrap_or_default();
        TemplateError {
            place: Place::new(template, range.start, range.end),
            problem: explain(&error, values),
        }
    })?;
    // Rendering adds a newline.
    if text.len() as u64 > MAX_BYTES + 1 {
        let what = format!(
            "the tags make this file larger than {}",
            format_size(MAX_BYTES)
        );
        let problem = Problem::new(what, "repeat less text");
        return Err(TemplateError::at_line(template, 0, problem));
    }
    Ok(text)
}

/// Whether a tag in `template` contains this identifier.
pub(super) fn mentions(template: &str, variable: &str) -> bool {
    let mut tokens = tokenize(template, false, SyntaxConfig::default()).map_while(Result::ok);
    tokens.any(|(token, _)| matches!(token, Token::Ident(name) if name == variable))
}

fn explain(error: &minijinja::Error, values: &Value) -> Problem {
    if error.kind() == ErrorKind::OutOfFuel {
        return Problem::new(
            "the tags need too much time or memory",
            "use shorter loops, and repeat less text",
        );
    }
    let detail = error.detail().map(|detail| format!(": {detail}"));
    let names = values.try_iter().into_iter().flatten();
    let names: Vec<String> = names.map(|name| format!("`{name}`")).collect();
    let names = names.join(", ");
    Problem::new(
        format!("{}{}", error.kind(), detail.unwrap_or_default()),
        format!(
            "correct this line; the variables are {names}, and each master has `name` and `ip`"
        ),
    )
}

/// Only filters that build no nested values. There are no functions: `range` makes long lists that
/// cost no fuel.
fn environment() -> Environment<'static> {
    let mut environment = Environment::empty();
    environment.add_filter("default", filters::default);
    environment.add_filter("first", filters::first);
    environment.add_filter("int", filters::int);
    environment.add_filter("join", filters::join);
    environment.add_filter("last", filters::last);
    environment.add_filter("length", filters::length);
    environment.add_filter("lower", filters::lower);
    environment.add_filter("reverse", filters::reverse);
    environment.add_filter("upper", filters::upper);
    environment.add_test("defined", tests::is_defined);
    environment.add_test("even", tests::is_even);
    environment.add_test("odd", tests::is_odd);
    environment
}

/// Fails at the first word or symbol that is not supported. Rendering reports errors in the syntax.
fn check(template: &Arc<Source>) -> Result<(), TemplateError> {
    let tokens = tokenize(&template.text, false, SyntaxConfig::default()).map_while(Result::ok);
    let in_tags = tokens.filter(|(token, _)| !matches!(token, Token::TemplateData(_)));
    let (tokens, spans): (Vec<Token<'_>>, Vec<Span>) = in_tags.take(MAX_TOKENS + 1).unzip();
    for (at, span) in spans.iter().enumerate() {
        if let Some(problem) = unsupported(&tokens[..at], &tokens[at]) {
            return Err(TemplateError {
                place: Place::new(
                    template,
                    span.start_offset as usize,
                    span.end_offset as usize,
                ),
                problem,
            });
        }
    }
    Ok(())
}

fn unsupported(before: &[Token<'_>], token: &Token<'_>) -> Option<Problem> {
    if before.len() == MAX_TOKENS {
        let problem = format!("the tags have more than {MAX_TOKENS} words and symbols");
        return Some(Problem::new(problem, "replace some tags with their values"));
    }
    let too_long = || {
        let problem = format!("this string is longer than {MAX_STRING_BYTES} bytes");
        Problem::new(problem, "write the text outside of the tag")
    };
    match token {
        Token::Str(text) if text.len() > MAX_STRING_BYTES => Some(too_long()),
        Token::String(text) if text.len() > MAX_STRING_BYTES => Some(too_long()),
        // Jinja joins them, which would make one long string.
        Token::Str(_) | Token::String(_)
            if matches!(before.last(), Some(Token::Str(_) | Token::String(_))) =>
        {
            Some(Problem::new(
                "this string follows another one",
                "write them as one string, or put `~` between them",
            ))
        }
        Token::Ident(word)
            if matches!(before.last(), Some(Token::BlockStart)) && UNSUPPORTED.contains(word) =>
        {
            let problem = format!("Quorate does not support {} in this file", quoted(word));
            Some(Problem::new(problem, "use only `if` and `for`"))
        }
        // They also add and repeat lists, which costs no fuel.
        Token::Plus | Token::Mul => Some(Problem::new(
            "Quorate does not support `+` and `*` in tags",
            "write the result, or join text with `~`",
        )),
        Token::BraceOpen => Some(Problem::new(
            "Quorate does not support mappings in tags",
            "use `if` instead",
        )),
        Token::BracketOpen if is_index(before) => None,
        Token::BracketOpen | Token::Comma => Some(Problem::new(
            "Quorate does not support lists and commas in tags",
            "use `or` for alternatives, or `masters[:2]` for some of the masters",
        )),
        _ => None,
    }
}

/// Whether a `[` after these tokens begins an index, not a list.
fn is_index(before: &[Token<'_>]) -> bool {
    match before.last() {
        Some(Token::Ident(word)) => {
            !["and", "elif", "else", "if", "in", "not", "or"].contains(word)
        }
        Some(Token::BracketClose | Token::ParenClose) => true,
        _ => false,
    }
}
