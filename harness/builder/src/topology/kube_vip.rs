//! `kube-vip` in a topology: a program that Quorate copies to the masters and runs there.

use std::path::PathBuf;

use quorate_model::Role;
use quorate_syntax::{Node, Problems, Scope, file, text};

pub(super) fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<PathBuf> {
    let written = text(node, problems)?;
    if scope.roles().balancer != Role::Master {
        let problem = "kube-vip runs on the masters, but this topology has a balancer";
        problems
            .error(&node.place, problem)
            .fix("extend `stacked-3-vip-on-masters`");
    } else {
        file::existing(node, problems);
    }
    Some(node.place.source.directory().join(written))
}
