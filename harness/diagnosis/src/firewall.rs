//! A firewall that stands between machines without a fault.

use std::collections::BTreeSet;

use quorate_model::snapshot::MachineSnapshot;

use crate::case::{Case, endpoints};
use crate::finding::list;
use crate::{Finding, FindingKind};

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
    let rules =
        dropping(case, name, machine).filter(|it| it.contains(port) || !it.contains("--dport"));
    let rules = Vec::from_iter(rules.map(|it| has_dropped(case, it)));
    (!callers.is_empty() && !rules.is_empty()).then(|| {
        Finding::new(FindingKind::Firewall, format!("the firewall of {name} blocks port {port}"))
            .seen([format!("{} gets no answer from there", list(callers))])
            .seen(rules)
            .change("open this port to all machines of the cluster, also in the rules that are loaded at boot")
    })
}

/// Rules that are new since a reboot and have dropped packets. Rules with a source (`-s`) are
/// ignored, because they change often.
pub(crate) fn new_since_boot(case: &Case<'_>) -> Vec<Finding> {
    let booted = case.survivors().filter(|(name, _)| case.has_booted(name));
    let each = booted.filter_map(|(name, machine)| {
        let before = &case.before().machines.get(name)?.firewall;
        let new = dropping(case, name, machine)
            .filter(|it| !before.contains_key(*it) && !it.contains(" -s "));
        let rules = Vec::from_iter(new.map(|it| has_dropped(case, it)));
        (!rules.is_empty()).then(|| {
            Finding::new(
                FindingKind::Firewall,
                format!("{name} has booted with a stricter firewall than it had before"),
            )
            .seen(rules)
            .change("correct the rules that are loaded at boot, for example in /etc/iptables")
        })
    });
    each.collect()
}

/// The rules that have dropped packets since the first snapshot. If there is none, or the machine
/// has rebooted, those that have dropped any since the boot.
pub(crate) fn dropping<'a>(
    case: &Case<'a>,
    name: &str,
    machine: &'a MachineSnapshot,
) -> impl Iterator<Item = &'a String> {
    let before = case.history.first_snapshot.machines.get(name);
    let rules = machine.firewall.iter().filter(move |(rule, packets)| {
        // A boot resets the counters.
        **packets > 0 && before.and_then(|it| it.firewall.get(*rule)) != Some(packets)
    });
    rules.map(|(rule, _)| rule)
}

pub(crate) fn has_dropped(case: &Case<'_>, rule: &str) -> String {
    format!("`{}` has dropped packets", case.with_names(rule))
}
