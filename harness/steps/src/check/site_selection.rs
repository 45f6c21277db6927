//! The keys of `sites` that choose which sites are probed, and how often.
//!
//! A run discovers its sites once, so these keys also apply to `sites: reachable` and
//! `outages: over`.

use std::time::Duration;

use quorate_model::text::format_duration;
use quorate_syntax::table::{Field, at_most, list, number, number_schema, text_schema};
use quorate_syntax::{Node, Problems, duration};
use serde_json::{Value as Json, json};

use super::exchange::MAX_REQUESTS;

const MAX_NAMES: usize = 200;

pub(super) const INCLUDE: Field = Field::optional(
    "include: [shop.example.com]",
    "Probe only these sites, named by host or by object, as in `ingress/shop/web`. `*` matches any \
     text. Default: all sites",
    names_schema,
);
pub(super) const EXCLUDE: Field = Field::optional(
    "exclude: [service/mail]",
    "Send no request to these sites, named as for `include`",
    names_schema,
);
pub(super) const RATE: Field = Field::optional(
    "rate: 1",
    "Requests per second to each site. Default: 4, or fewer in a cluster with many sites",
    || number_schema(1, MAX_REQUESTS),
);

fn names_schema() -> Json {
    json!({ "anyOf": [text_schema(), { "type": "array", "items": text_schema() }] })
}

/// One of the names by which `include` and `exclude` know a site.
#[derive(Debug, Clone)]
pub enum SiteName {
    /// `KIND/NAMESPACE/NAME`, for a Service optionally with `:PORT`.
    Object(String),
    /// One rule of an object, as `OBJECT:HOST/PATH`.
    Rule(String),
    /// A host name, optionally with a path.
    Url(String),
}

impl SiteName {
    /// Returns the name as a user writes it.
    pub fn as_str(&self) -> &str {
        let (Self::Object(name) | Self::Rule(name) | Self::Url(name)) = self;
        name
    }

    /// A pattern for objects, such as `*/staging/*`, must not match a part of a path.
    fn fits(&self, pattern: &str) -> bool {
        let has_form = match self {
            Self::Object(_) => true,
            Self::Rule(_) => pattern.contains(':'),
            Self::Url(_) => !pattern.starts_with("*/"),
        };
        has_form && matches(pattern, self.as_str())
    }
}

/// Which sites a run probes by itself, and how often.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SiteSelection {
    /// The patterns of the sites to probe. Empty for all sites.
    pub include: Vec<String>,
    /// The patterns of the sites to leave alone.
    pub exclude: Vec<String>,
    /// The number of requests per second, if the scenario sets it.
    pub rate: Option<u32>,
    /// The strictest `outage-below` of `sites`, which the rate must be able to measure.
    pub outage_below: Option<Duration>,
}

impl SiteSelection {
    /// Reads the `sites` entries of a scenario's `always`.
    pub fn decode(always: &Node, problems: &mut Problems) -> Option<Self> {
        let entries = Vec::from_iter(always.items()?.iter().filter_map(|it| it.get("sites")));
        let mut read_names = |key| only(&entries, key, problems).and_then(|it| names(it, problems));
        let mut selection = Self {
            include: read_names("include").unwrap_or_default(),
            exclude: read_names("exclude").unwrap_or_default(),
            ..Self::default()
        };
        for node in entries.iter().filter_map(|it| it.get("include")) {
            if node.items().is_some_and(|items| items.is_empty()) {
                problems
                    .error(&node.place, "`include` lists no site")
                    .fix("name at least one site, or remove `include` to probe all sites");
            }
        }
        selection.rate =
            only(&entries, "rate", problems).and_then(|it| number(it, 1, MAX_REQUESTS, problems));
        for node in entries.iter().filter_map(|it| it.get("outage-below")) {
            // The threshold's own decoder reports an invalid duration.
            let Some(limit) = duration::decode(node, &mut Problems::default()) else {
                continue;
            };
            selection.outage_below = Some(selection.outage_below.map_or(limit, |it| it.min(limit)));
            if let Some(least) = selection.rate.map(|rate| Duration::from_secs(2) / rate)
                && limit < least
            {
                let least = format_duration(least);
                problems
                    .error(
                        &node.place,
                        format!("this `rate` cannot measure outages shorter than {least}"),
                    )
                    .fix(format!(
                        "raise `rate`, or write `outage-below: {least}` or more"
                    ));
            }
        }
        Some(selection)
    }

    /// Returns whether to probe a site that has these `names`.
    pub fn selects(&self, names: &[SiteName]) -> bool {
        let is_named = |pattern: &String| names.iter().any(|name| name.fits(pattern));
        (self.include.is_empty() || self.include.iter().any(is_named))
            && !self.exclude.iter().any(is_named)
    }

    /// Returns the first pattern that matches none of `names`.
    pub fn unmatched(&self, names: &[SiteName]) -> Option<&String> {
        let mut patterns = self.include.iter().chain(&self.exclude);
        patterns.find(|pattern| !names.iter().any(|name| name.fits(pattern)))
    }
}

/// Returns the value of `key`, which only one of the entries may have.
fn only<'a>(entries: &[&'a Node], key: &str, problems: &mut Problems) -> Option<&'a Node> {
    let mut nodes = entries.iter().filter_map(|entry| entry.get(key));
    let first = nodes.next()?;
    if let Some(second) = nodes.next() {
        problems
            .error(
                &second.place,
                format!("another `sites` entry already has `{key}`"),
            )
            .fix(format!(
                "keep one `{key}`, which applies to every `sites` entry and check"
            ));
    }
    Some(first)
}

fn names(node: &Node, problems: &mut Problems) -> Option<Vec<String>> {
    at_most(node, MAX_NAMES, "sites", problems)?;
    let items = match node.scalar() {
        Some(_) => std::slice::from_ref(node),
        None => list(node, problems)?,
    };
    let fix =
        "write a host name such as `shop.example.com`, or an object such as `ingress/shop/web`";
    let each = items.iter().filter_map(|item| {
        item.parse("the name of a site", fix, problems, |name| {
            let is_valid = !name.is_empty() && !name.contains("://") && !name.contains([' ', ',']);
            is_valid.then(|| name.to_owned())
        })
    });
    Some(each.collect())
}

/// Returns whether `name` equals `pattern`, in which `*` stands for any text.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else {
        return pattern == name;
    };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let name = name.strip_prefix(start).and_then(|it| it.strip_suffix(end));
    let after = |name, part| Some(str::split_once(name, part)?.1);
    name.and_then(|name| middle.split('*').try_fold(name, after))
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_matches_any_text() {
        for (pattern, expected) in [
            ("ingress/shop/web", true),
            ("ingress/shop", false),
            ("ingress/*", true),
            ("*/shop/*", true),
            ("*web", true),
            ("*/web/*", false),
            ("ingress/shop/web*b", false),
        ] {
            assert_eq!(matches(pattern, "ingress/shop/web"), expected, "{pattern}");
        }
    }
}
