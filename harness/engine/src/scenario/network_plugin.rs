//! The network plugin of a topology: `bridge`, `calico`, `calico:3.32.1`, `calico:3.32.1@sha256:…`.

use serde_json::{Value as Json, json};

use crate::model::{CALICO, NetworkPlugin, NotAPlugin};
use crate::syntax::{Node, Problems};

pub(super) fn decode(node: &Node, problems: &mut Problems) -> Option<NetworkPlugin> {
    let what = "a network plugin that Quorate installs";
    let fix = NotAPlugin.to_string();
    node.parse(what, &fix, problems, |text| text.parse().ok())
}

pub(super) fn schema() -> Json {
    json!({
        "type": "string",
        "pattern": r"^(bridge|calico(:v?[0-9]{1,4}(\.[0-9]{1,4}){2})?(@sha256:[0-9a-f]{64})?)$",
        "examples": ["bridge", "calico", format!("calico:{CALICO}")],
    })
}
