//! Selects pods by label.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A label selector for pods, with an optional namespace: `app=db` or `app=db in shop`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, schemars::JsonSchema)]
pub struct PodSelector {
    /// A label selector, as for `kubectl get --selector`.
    pub labels: String,
    /// The namespace to search. If omitted, all namespaces are searched, and the matching pods must
    /// all be in the same one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

impl fmt::Display for PodSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.labels)?;
        self.namespace
            .iter()
            .try_for_each(|namespace| write!(f, " in {namespace}"))
    }
}
