//! Converts snapshots from earlier releases, both in `check --save` files and in event logs.

use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::Snapshot;
use crate::gap::Gap;
use crate::stored::{Migration, Stored};

const SAVE_AGAIN: &str = "save a new snapshot with `quorate check --save FILE`";

impl Stored for Snapshot {
    const MIGRATIONS: &[Migration] = &[from_format_0];
}

fn from_format_0(snapshot: &mut Value) {
    let mut gaps = take_gaps(snapshot);
    let has_ports = items(snapshot, "services").any(|service| !service["ports"].is_null());
    if snapshot["routes"].is_null() && !has_ports {
        add_owners_and_ports(snapshot);
        add_node_sets(snapshot);
        gaps.push(Gap::new(
            "snapshot:sites",
            "Ingresses, HTTPRoutes, load balancer addresses, zones, resource requests and PodDisruptionBudgets",
            "the version of Quorate that saved the snapshot did not read them",
            SAVE_AGAIN,
        ));
    }
    gaps.push(Gap::new(
        "snapshot:dependencies",
        "the Services that applications call",
        "the version of Quorate that saved the snapshot did not read them",
        SAVE_AGAIN,
    ));
    snapshot["gaps"] = json!(gaps);
}

fn items<'a>(object: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    let list = object.get_mut(key).and_then(Value::as_array_mut);
    list.into_iter().flatten().filter(|item| item.is_object())
}

/// Format 0 lists gaps and notes together. Its only note is about the permission for dry runs.
fn take_gaps(snapshot: &mut Value) -> Vec<Gap> {
    let mut gaps = Vec::new();
    let mut notes = Vec::new();
    for unknown in items(snapshot, "unknown") {
        let [what, reason] =
            ["what", "reason"].map(|key| unknown[key].as_str().unwrap_or_default());
        if reason == "dry runs require permission to create pods" {
            notes.push(unknown.clone());
        } else {
            let id = format!("snapshot:{}", what.replace(' ', "-"));
            gaps.push(Gap::new(id, what, reason, SAVE_AGAIN));
        }
    }
    snapshot["unknown"] = notes.into();
    gaps
}

/// The first snapshots have `""` for a pod without an owner, and only the node ports of a Service.
fn add_owners_and_ports(snapshot: &mut Value) {
    for pod in items(snapshot, "pods") {
        if pod["owner"] == "" {
            pod["owner"] = Value::Null;
        }
    }
    for service in items(snapshot, "services") {
        let numbers = service["node-ports"].as_array().into_iter().flatten();
        let ports = numbers.map(|port| json!({ "port": port, "node-port": port, "scheme": "tcp" }));
        service["ports"] = ports.collect();
    }
}

/// The first snapshots mark a workload that cannot move, instead of listing its eligible nodes.
fn add_node_sets(snapshot: &mut Value) {
    let mut pinned = Vec::new();
    let by_owner = snapshot.get_mut("obstacles").and_then(Value::as_object_mut);
    for (owner, obstacles) in by_owner.into_iter().flatten() {
        if let Some(obstacles) = obstacles.as_array_mut()
            && let Some(index) = obstacles
                .iter()
                .position(|obstacle| obstacle == "no-other-node")
        {
            obstacles.remove(index);
            pinned.push(Value::from(owner.as_str()));
        }
    }
    let mut node_sets = json!({});
    for pod in items(snapshot, "pods").filter(|pod| pinned.contains(&pod["owner"])) {
        let node = pod["node"].as_str().unwrap_or_default().to_owned();
        node_sets[&node] = json!([node]);
        pod["eligible-nodes"] = node.into();
    }
    snapshot["node-sets"] = node_sets;
}

/// Reads an optional text, which earlier releases wrote as `""` if it was absent.
pub(super) fn non_empty<'de, D: Deserializer<'de>, T: From<String>>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    let text = Option::<String>::deserialize(deserializer)?;
    Ok(text.filter(|text| !text.is_empty()).map(T::from))
}
