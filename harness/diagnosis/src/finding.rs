//! One cause, with its evidence and its remedy.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The remedy if a program itself says what is wrong.
pub(crate) const REMOVE_CAUSE: &str = "remove the cause that this message names";

/// A cause of a failure.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Finding {
    /// What is wrong, and on which machines.
    pub because: String,
    /// The observations and settings that show it.
    pub seen: Vec<String>,
    /// What to change, if that is known.
    pub change: Option<String>,
}

impl Finding {
    /// A finding that says this.
    pub fn new(because: impl Into<String>) -> Self {
        Self {
            because: because.into(),
            ..Self::default()
        }
    }

    /// Adds observations or settings that show it.
    #[must_use]
    pub fn seen(mut self, evidence: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.seen.extend(evidence.into_iter().map(Into::into));
        self
    }

    /// Says what to change.
    #[must_use]
    pub fn change(self, change: impl Into<String>) -> Self {
        Self {
            change: Some(change.into()),
            ..self
        }
    }

    /// Its lines, each with a label. The first one gets this `label`.
    pub fn lines(&self, label: &'static str) -> Vec<(&'static str, String)> {
        let mut lines = vec![(label, self.because.clone())];
        lines.extend((!self.seen.is_empty()).then(|| ("seen", self.seen.join("; "))));
        lines.extend(self.change.clone().map(|it| ("change", it)));
        lines
    }
}

/// `a`, `a and b`, or `a, b and c`.
pub(crate) fn list(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let names = Vec::from_iter(names.into_iter().map(|it| it.as_ref().to_owned()));
    match names.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// The owner of a pod in words, such as `the Deployment shop/web`.
pub(crate) fn application(owner: &str) -> String {
    match owner.split_once('/') {
        Some(("deployment", name)) => format!("the Deployment {name}"),
        Some(("statefulset", name)) => format!("the StatefulSet {name}"),
        Some(("pod", name)) => format!("the pod {name}"),
        _ => owner.to_owned(),
    }
}
