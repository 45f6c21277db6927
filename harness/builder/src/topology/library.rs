//! Merges topologies with those that they extend.

use std::mem;
use std::path::PathBuf;
use std::sync::Arc;

use indexmap::IndexMap;
use ipnet::Ipv4Net;
use quorate_model::relocate;
use quorate_model::source::{MAX_BYTES, Source};
use quorate_syntax::catalog::Catalog;
use quorate_syntax::{MapEntry, Node, Problems, Value, yaml};

/// The name and the text of a file in `scenarios/topologies/`. This crate links to that directory,
/// so the files are part of its package.
macro_rules! shipped {
    ($name:literal) => {
        (
            $name,
            include_str!(concat!("../../topologies/", $name, ".yaml")),
        )
    };
}

static TOPOLOGIES: Catalog = Catalog {
    what: "topology",
    directory: "topologies",
    max_bytes: MAX_BYTES,
    shipped: &[
        shipped!("external-etcd"),
        shipped!("single"),
        shipped!("stacked-3"),
        shipped!("stacked-3-readyz"),
        shipped!("stacked-3-local-balancers"),
        shipped!("stacked-3-vip"),
        shipped!("stacked-3-vip-on-masters"),
        shipped!("stacked-3-workers"),
        shipped!("stacked-5"),
    ],
};

const DEFAULT: &str = "stacked-3";

/// The most files in a chain of `extends`.
const MAX_CHAIN_LENGTH: usize = 10;

/// A topology merged with the one that it extends.
pub(super) struct MergedTopology {
    pub(super) node: Node,
    /// Whether all topologies that it extends were found. Otherwise keys may be missing.
    pub(super) complete: bool,
}

/// Reads the topology that a file refers to. `trail` has the files that led to it.
pub(super) fn find(
    reference: &Node,
    trail: &mut Vec<PathBuf>,
    problems: &mut Problems,
) -> Option<MergedTopology> {
    let Some(name) = reference.scalar() else {
        reference
            .expected("a topology", problems)
            .fix("write its name or path, for example `topology: stacked-3`");
        return None;
    };
    let source = TOPOLOGIES.find(name, &reference.place, problems)?;
    let file = source
        .path
        .canonicalize()
        .unwrap_or_else(|_| source.path.clone());
    if trail.contains(&file) {
        problems
            .error(
                &reference.place,
                "this topology extends itself, or one that extends it",
            )
            .fix("remove `extends`, or name another topology, such as `stacked-3`");
        return None;
    }
    if trail.len() == MAX_CHAIN_LENGTH {
        problems
            .error(
                &reference.place,
                format!("more than {MAX_CHAIN_LENGTH} topologies extend each other"),
            )
            .fix("merge some of them into one file");
        return None;
    }
    trail.push(file);
    let node = yaml::parse(&source, problems)?;
    Some(expand(&node, trail, problems))
}

/// Merges a topology with the one that it extends.
pub(super) fn expand(
    node: &Node,
    trail: &mut Vec<PathBuf>,
    problems: &mut Problems,
) -> MergedTopology {
    let Some(reference) = node.get("extends") else {
        return MergedTopology {
            node: node.clone(),
            complete: true,
        };
    };
    let Some(MergedTopology {
        node: mut base,
        complete,
    }) = find(reference, trail, problems)
    else {
        return MergedTopology {
            node: node.clone(),
            complete: false,
        };
    };
    if let Some(network) = node
        .get("network")
        .and_then(|network| network.scalar()?.parse().ok())
    {
        move_addresses(&mut base, network);
    }
    if let Value::Map(entries) = &mut base.value {
        entries.retain(|entry| entry.key != "name");
    }
    MergedTopology {
        node: merge(base.value, node),
        complete,
    }
}

/// Moves the addresses of a topology to the network of one that extends it.
fn move_addresses(base: &mut Node, network: Ipv4Net) {
    let move_one = |ip: &mut Node| {
        if let Some(Ok(address)) = ip.scalar().map(str::parse) {
            ip.value = Value::Scalar(relocate(address, network).to_string());
        }
    };
    base.get_mut("virtual-ip").into_iter().for_each(move_one);
    if let Some(Node {
        value: Value::Map(machines),
        ..
    }) = base.get_mut("machines")
    {
        machines
            .iter_mut()
            .filter_map(|machine| machine.value.get_mut("ip"))
            .for_each(move_one);
    }
}

/// Whether a topology with this name ships with Quorate.
pub(super) fn has(name: &str) -> bool {
    TOPOLOGIES.shipped(name).is_some()
}

/// The file of the default topology.
pub(super) fn default() -> Option<Arc<Source>> {
    TOPOLOGIES.shipped(DEFAULT)
}

/// Overrides the keys of a mapping with those of another, and merges the mappings in them.
fn merge(base: Value, over: &Node) -> Node {
    let Value::Map(below) = base else {
        return over.clone();
    };
    let Some(above) = over.entries() else {
        return over.clone();
    };
    let mut entries: IndexMap<String, MapEntry> = below
        .into_iter()
        .map(|entry| (entry.key.clone(), entry))
        .collect();
    for MapEntry { key, place, value } in above {
        let value = match entries.get_mut(key) {
            Some(below) => merge(mem::replace(&mut below.value.value, Value::Null), value),
            None => value.clone(),
        };
        entries.insert(
            key.clone(),
            MapEntry {
                key: key.clone(),
                place: place.clone(),
                value,
            },
        );
    }
    Node {
        place: over.place.clone(),
        value: Value::Map(entries.into_values().collect()),
    }
}
