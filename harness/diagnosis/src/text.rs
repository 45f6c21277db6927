//! Formatting helpers for findings and predictions.

use quorate_model::snapshot::Difference;
pub use quorate_model::text::abbreviated;
pub(crate) use quorate_model::text::list;
use quorate_model::{Owner, OwnerKind};

/// Formats a pod owner for messages, such as `Deployment shop/web`.
pub(crate) fn application(owner: &Owner) -> String {
    let name = owner.qualified_name();
    match owner.kind {
        OwnerKind::Deployment => format!("Deployment {name}"),
        OwnerKind::StatefulSet => format!("StatefulSet {name}"),
        OwnerKind::Pod => format!("pod {name}"),
        _ => owner.to_string(),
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
        let groups: Vec<_> = with.iter().map(list).collect();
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

/// Formats an estimate, such as `about 75 s` or `about 6 min`.
pub fn about(seconds: u64) -> String {
    if seconds < 180 {
        format!("about {seconds} s")
    } else {
        format!("about {} min", (seconds + 30) / 60)
    }
}
