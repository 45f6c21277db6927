//! The restricted subset of Jinja that load balancer templates may use.
//!
//! Templates are untrusted input. minijinja's fuel limit stops long loops and large output, but not
//! every attack. A long operator chain overflows the compiler's stack, and a list nested 50 levels
//! deep with two references per level costs almost no fuel but takes forever to print. This module
//! therefore limits the size of tags and rejects every way to build or extend a list.

use std::sync::Arc;

use minijinja::machinery::{Span, Token, tokenize};
use minijinja::syntax::SyntaxConfig;
use minijinja::{Environment, ErrorKind, Value, filters, tests};
use quorate_model::problem::Problem;
use quorate_model::source::{MAX_BYTES, Place, Source};
use quorate_model::text::{format_size, quoted};
use quorate_remote::template::render_in;

use super::TemplateError;

/// The maximum number of tokens in all tags of a file, about ten times what the built-in template
/// uses.
const MAX_TOKENS: usize = 1000;
/// The maximum length of a string literal in a tag, in bytes.
const MAX_STRING_BYTES: usize = 200;

/// Statements that could build nested values, store large strings for reuse, or load other files.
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
            "the rendered template is larger than {}",
            format_size(MAX_BYTES)
        );
        let problem = Problem::new(what, "reduce the amount of text that loops repeat");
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
            "rendering this template exceeds the time or memory limit",
            "use shorter loops with less text in them",
        );
    }
    let detail = error.detail().map(|detail| format!(": {detail}"));
    let names = values.try_iter().into_iter().flatten();
    let names: Vec<String> = names.map(|name| format!("`{name}`")).collect();
    let names = names.join(", ");
    Problem::new(
        format!("{}{}", error.kind(), detail.unwrap_or_default()),
        format!(
            "correct this line; the available variables are {names}, and each master has `name` and `ip`"
        ),
    )
}

/// Creates an environment with only those filters that cannot build nested values. It has no
/// functions, because `range` creates long lists without consuming fuel.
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

/// Rejects the first unsupported token. Syntax errors are reported later, by rendering.
fn check(template: &Arc<Source>) -> Result<(), TemplateError> {
    let tokens = tokenize(&template.text, false, SyntaxConfig::default()).map_while(Result::ok);
    let in_tags = tokens.filter(|(token, _)| !matches!(token, Token::TemplateData(_)));
    let (tokens, spans): (Vec<Token<'_>>, Vec<Span>) = in_tags.take(MAX_TOKENS + 1).unzip();
    for (index, span) in spans.iter().enumerate() {
        if let Some(problem) = unsupported(&tokens[..index], &tokens[index]) {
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
        let problem = format!("the template's tags contain more than {MAX_TOKENS} tokens");
        return Some(Problem::new(problem, "replace some tags with their values"));
    }
    let too_long = || {
        let problem = format!("this string is longer than {MAX_STRING_BYTES} bytes");
        Problem::new(problem, "move the text outside the tag")
    };
    match token {
        Token::Str(text) if text.len() > MAX_STRING_BYTES => Some(too_long()),
        Token::String(text) if text.len() > MAX_STRING_BYTES => Some(too_long()),
        // Jinja concatenates adjacent literals, which would bypass the length limit.
        Token::Str(_) | Token::String(_)
            if matches!(before.last(), Some(Token::Str(_) | Token::String(_))) =>
        {
            Some(Problem::new(
                "adjacent string literals are not supported",
                "merge them into one string, or join them with `~`",
            ))
        }
        Token::Ident(word)
            if matches!(before.last(), Some(Token::BlockStart)) && UNSUPPORTED.contains(word) =>
        {
            let problem = format!("Quorate does not support {} in templates", quoted(word));
            Some(Problem::new(problem, "use only `if` and `for`"))
        }
        // These operators also concatenate and repeat lists, without consuming fuel.
        Token::Plus | Token::Mul => Some(Problem::new(
            "Quorate does not support `+` and `*` in tags",
            "use the computed value, or join strings with `~`",
        )),
        Token::BraceOpen => Some(Problem::new(
            "Quorate does not support mappings in tags",
            "use `if` instead",
        )),
        Token::BracketOpen if is_index(before) => None,
        Token::BracketOpen | Token::Comma => Some(Problem::new(
            "Quorate does not support lists and commas in tags",
            "use `or` for alternatives, or `masters[:2]` for a subset of the masters",
        )),
        _ => None,
    }
}

/// Returns whether a `[` that follows these tokens starts an index rather than a list.
fn is_index(before: &[Token<'_>]) -> bool {
    match before.last() {
        Some(Token::Ident(word)) => {
            !["and", "elif", "else", "if", "in", "not", "or"].contains(word)
        }
        Some(Token::BracketClose | Token::ParenClose) => true,
        _ => false,
    }
}
