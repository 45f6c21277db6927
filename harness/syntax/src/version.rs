//! Parses Kubernetes versions such as `1.34` and `1.34.3`.

use quorate_model::KubernetesVersion;
use quorate_model::problem::Problem;
use serde_json::{Value as Json, json};

use crate::{Node, Problems};

/// Returns the JSON Schema for a version. Numbers are allowed, because YAML reads `1.34` as one.
pub fn schema() -> Json {
    json!({ "type": ["string", "number"] })
}

/// Decodes a Kubernetes version.
pub fn decode(node: &Node, problems: &mut Problems) -> Option<KubernetesVersion> {
    let version = node.scalar().unwrap_or_default().parse();
    version
        .map_err(|Problem { message: what, fix }| _ = problems.error(&node.place, what).fix(fix))
        .ok()
}
