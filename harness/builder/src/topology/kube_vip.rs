//! Parses `load-balancer.kube-vip`: the path of a binary that Quorate runs on the masters.

use std::path::PathBuf;

use quorate_model::Role;
use quorate_syntax::{Node, Problems, Scope, file, text};

pub(super) fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<PathBuf> {
    let written = text(node, problems)?;
    if !scope.machines_with_roles(&[Role::Balancer]).is_empty() {
        let problem =
            "kube-vip runs on the masters, but this topology has a dedicated load balancer";
        problems
            .error(&node.place, problem)
            .fix("extend `stacked-3-vip-on-masters`");
    } else {
        file::existing(node, problems);
    }
    Some(node.place.source.directory().join(written))
}
