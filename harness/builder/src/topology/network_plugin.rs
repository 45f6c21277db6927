//! Parses `kubernetes.network-plugin`.

use quorate_model::{CALICO, NetworkPlugin, NotAPlugin};
use quorate_syntax::{Node, Problems};
use serde_json::{Value as Json, json};

pub(super) fn decode(node: &Node, problems: &mut Problems) -> Option<NetworkPlugin> {
    let what = "a network plugin";
    let fix = NotAPlugin.to_string();
    node.parse(what, &fix, problems, |text| text.parse().ok())
}

pub(super) fn schema() -> Json {
    json!({
        "type": "string",
        "pattern": r"^(bridge|workload|calico(:v?[0-9]{1,4}(\.[0-9]{1,4}){2})?(@sha256:[0-9a-f]{64})?)$",
        "examples": ["bridge", "workload", "calico", format!("calico:{CALICO}")],
    })
}
