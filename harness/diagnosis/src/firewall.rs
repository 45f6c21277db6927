//! A firewall that stands between machines without a fault.

use std::collections::BTreeSet;

use quorate_model::snapshot::MachineSnapshot;

use crate::Finding;
use crate::case::{Case, endpoints};
use crate::finding::list;

/// The ports of etcd and of the API servers.
const PORTS: [&str; 3] = ["2379", "2380", "6443"];

pub(crate) fn in_the_way(case: &Case<'_>) -> Vec<Finding> {
    let each = case
        .survivors()
        .flat_map(|(name, machine)| PORTS.map(|port| closed(case, name, machine, port)));
    each.flatten().collect()
}

/// Many firewalls drop the packets of strangers all day. So a rule counts only if calls to the port get no answer.
fn closed(case: &Case<'_>, name: &str, machine: &MachineSnapshot, port: &str) -> Option<Finding> {
    let calls = case.survivors().flat_map(|(_, it)| &it.calls);
    let calls = calls.filter(|call| {
        endpoints(&call.to).any(|it| case.machine_at(it.0) == Some(name) && it.1 == port)
    });
    let callers = BTreeSet::from_iter(calls.map(|it| &it.program));
    let rules = machine
        .drops
        .iter()
        .filter(|it| it.contains(port) || !it.contains("--dport"));
    let rules =
        Vec::from_iter(rules.map(|it| format!("`{}` keeps dropping packets", case.with_names(it))));
    (!callers.is_empty() && !rules.is_empty()).then(|| {
        Finding::new(format!("the firewall of {name} blocks port {port}"))
            .seen([format!("{} gets no answer from there", list(callers))])
            .seen(rules)
            .change("open this port to all machines of the cluster, also in the rules that are loaded at boot")
    })
}
