//! Formatting helpers for findings and predictions.

use quorate_model::snapshot::Difference;

/// Joins names as `a`, `a and b`, or `a, b and c`.
pub(crate) fn list(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let names = Vec::from_iter(names.into_iter().map(|name| name.as_ref().to_owned()));
    match names.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// Formats a pod owner for messages. For example, `deployment/shop/web` becomes
/// `Deployment shop/web`.
pub(crate) fn application(owner: &str) -> String {
    match owner.split_once('/') {
        Some(("deployment", name)) => format!("Deployment {name}"),
        Some(("statefulset", name)) => format!("StatefulSet {name}"),
        Some(("pod", name)) => format!("pod {name}"),
        _ => owner.to_owned(),
    }
}

/// Describes a setting that differs between machines.
pub(crate) fn describe(difference: &Difference) -> String {
    let Difference {
        program,
        flag,
        with,
        without,
    } = difference;
    if without.is_empty() {
        let groups = Vec::from_iter(with.iter().map(list));
        format!(
            "{program} has one value for `{flag}` on {}",
            groups.join(", and another on ")
        )
    } else {
        let kind = if flag.starts_with('/') {
            "the file "
        } else {
            ""
        };
        format!(
            "{program} has {kind}`{flag}` on {}, but not on {}",
            list(with.concat()),
            list(without)
        )
    }
}
