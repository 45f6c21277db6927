//! The path of a rule.

use quorate_model::PathMatch;

/// The characters that make a path a regular expression. A dot is too common in plain paths.
pub(super) const SPECIAL: [char; 10] = ['(', '[', '{', '*', '+', '?', '|', '^', '$', '\\'];

/// A path, and how a rule matches it.
pub(super) struct RoutePath {
    /// The path, or the part of a pattern that precedes its first special character.
    pub(super) literal: String,
    pub(super) kind: PathMatch,
}

impl RoutePath {
    pub(super) fn prefix(path: &str) -> Self {
        Self::new(path, PathMatch::Prefix)
    }

    pub(super) fn exact(path: &str) -> Self {
        Self::new(path, PathMatch::Exact)
    }

    pub(super) fn pattern(pattern: &str) -> Self {
        let start = pattern.trim_start_matches('^').split(SPECIAL).next();
        let start = start.unwrap_or_default().trim_end_matches('.');
        Self::new(start, PathMatch::Pattern(pattern.to_owned()))
    }

    fn new(path: &str, kind: PathMatch) -> Self {
        Self {
            literal: format!("/{}", path.trim_start_matches('/')),
            kind,
        }
    }
}
