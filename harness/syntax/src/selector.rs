//! Pods by their labels: `SELECTOR`, or `SELECTOR in NAMESPACE`.

use quorate_model::PodSelector;
use quorate_model::source::Place;
use quorate_model::text::quoted;

use crate::{Problems, Scope, name};

/// Labels that pods get from Kubernetes or from the add-ons of a cluster, and so from no manifest.
const SYSTEM_LABELS: [&str; 6] = [
    "component",
    "tier",
    "k8s-app",
    "job-name",
    "apps.kubernetes.io/pod-index",
    "statefulset.kubernetes.io/pod-name",
];

/// Reads a label selector, and the namespace after it. Warns about a label that no manifest has.
pub fn parse(
    text: &str,
    place: &Place,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<PodSelector> {
    let (labels, namespace) = match text.rsplit_once(" in ") {
        // In `tier in (web, db)`, the word belongs to the selector.
        Some((labels, namespace)) if !namespace.contains('(') => (labels, Some(namespace.trim())),
        _ => (text, None),
    };
    let labels = labels.trim();
    if !is_selector(labels) {
        let fix = if labels.starts_with("$(") || labels.contains(" as ") {
            "write only labels here; `on` takes a command or a name: `{ pods: app=db, on: node-of $(./primary.sh) as primary }`"
        } else {
            "write labels as for `kubectl get --selector`, such as `app=db,role=primary`, or `app=db in NAMESPACE`"
        };
        problems
            .error(place, format!("{} is not a label selector", quoted(labels)))
            .fix(fix);
        return None;
    }
    if namespace != Some("kube-system") {
        warn_of_unknown_labels(labels, place, scope, problems);
    }
    let is_valid = namespace.is_none_or(|it| name::check_label(it, "a namespace", place, problems));
    is_valid.then(|| PodSelector {
        labels: labels.to_owned(),
        namespace: namespace.map(str::to_owned),
    })
}

fn warn_of_unknown_labels(labels: &str, place: &Place, scope: &Scope, problems: &mut Problems) {
    let required = labels.split(',').filter(|label| !label.contains("!="));
    for (key, value) in required.filter_map(|label| label.split_once('=')) {
        let key = key.trim();
        let value = value.trim_start_matches('=').trim();
        if !SYSTEM_LABELS.contains(&key) && scope.lacks_in_manifests(&[key, value]) {
            problems
                .warning(
                    place,
                    format!("the label `{key}={value}` appears in none of the manifests"),
                )
                .fix("check its spelling, or add the manifest of these pods to `workload`");
        }
    }
}

/// Whether a text is a label selector.
pub fn is_selector(labels: &str) -> bool {
    let mut is_in_set = false;
    let separates = |letter| {
        is_in_set = letter == '(' || is_in_set && letter != ')';
        letter == ',' && !is_in_set
    };
    labels.split(separates).map(str::trim).all(is_requirement)
}

/// Source: pkg/labels/selector.go of k8s.io/apimachinery.
fn is_requirement(text: &str) -> bool {
    let is_value = |value: &str| value.trim().is_empty() || is_word(value.trim());
    if let Some((before, values)) = text.strip_suffix(')').and_then(|it| it.split_once('(')) {
        let words: Vec<&str> = before.split_whitespace().collect();
        return matches!(words[..], [key, "in" | "notin"] if is_key(key))
            && values.split(',').all(is_value);
    }
    match ["!=", "==", "="].iter().find_map(|it| text.split_once(it)) {
        Some((key, value)) => is_key(key.trim()) && is_value(value),
        None => is_key(text.strip_prefix('!').unwrap_or(text)),
    }
}

pub(crate) fn is_key(key: &str) -> bool {
    match key.split_once('/') {
        Some((prefix, word)) => prefix.split('.').all(name::is_label) && is_word(word),
        None => is_word(key),
    }
}

pub(crate) fn is_word(word: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric();
    word.len() <= 63
        && word.starts_with(is_plain)
        && word.ends_with(is_plain)
        && word.chars().all(|it| is_plain(it) || "-_.".contains(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_selector_is_written_as_for_kubectl() {
        for good in [
            "app",
            "!app",
            "app=",
            "cnpg.io/instanceRole=primary",
            "app==db, role!=replica",
            "tier in (web, db),app notin (a)",
        ] {
            assert!(is_selector(good), "{good}");
        }
        for bad in ["", "app=db,", "app: db", "a=b=c", "a=b c", "a in (b", "=b"] {
            assert!(!is_selector(bad), "{bad}");
        }
    }
}
