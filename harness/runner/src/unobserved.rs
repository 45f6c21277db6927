//! Words the notes about what a cluster file keeps Quorate from observing or testing.

use quorate_engine::scenario::{Scenario, Step};
use quorate_model::{Role, SelectorRule, StepTarget};

pub(crate) fn notes(scenario: &Scenario) -> impl Iterator<Item = String> {
    observation_note(scenario)
        .into_iter()
        .chain(balancer_note(scenario))
}

/// Returns `None` if Quorate can observe the whole cluster.
fn observation_note(scenario: &Scenario) -> Option<String> {
    let cluster = &scenario.cluster;
    let without_ssh = Vec::from_iter(cluster.without_ssh().cloned());
    if without_ssh.is_empty() {
        let note = "the cluster file names no distribution or no etcd machine, so Quorate does not \
                    observe etcd's members";
        return (!cluster.observes_etcd()).then(|| note.to_owned());
    }
    let machines = if without_ssh.len() == cluster.machines.len() {
        "the machines".to_owned()
    } else {
        without_ssh.join(", ")
    };
    let etcd = if cluster.observes_etcd() {
        ""
    } else {
        "etcd's members, "
    };
    let mut note = format!(
        "without SSH to {machines}, Quorate does not observe {etcd}their clocks, services, \
         journals and routing rules, or whether their pods reach Services and DNS"
    );
    let mut nodes = scenario.clients.iter().flat_map(|client| &client.from);
    if nodes.any(|node| without_ssh.contains(node)) {
        note += ". Clients connect through the API to a ready pod, so they do not test the pod \
                 network, and cannot tell two primaries apart";
    }
    Some(note)
}

/// Returns a note if the scenario goes through every machine, but none of them has the API's address.
fn balancer_note(scenario: &Scenario) -> Option<String> {
    let cluster = &scenario.cluster;
    let api = cluster.attachment()?.api.as_ref()?;
    let mut faults = scenario.planned_steps().iter().filter_map(Step::fault);
    let covers_all = faults.any(|fault| {
        matches!(
            fault.on,
            StepTarget::Selector {
                rule: SelectorRule::NextMachine,
                ..
            }
        )
    });
    let is_listed = cluster
        .machines
        .values()
        .any(|it| it.role == Role::Balancer)
        || cluster.sole_api().is_some();
    (covers_all && !is_listed).then(|| {
        format!("the cluster file lists no load balancer, so the one at {api} is tested only if it runs on a listed machine")
    })
}
