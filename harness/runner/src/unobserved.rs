//! Words the one note about everything that a cluster file keeps Quorate from observing.

use quorate_engine::scenario::Scenario;

/// Returns `None` if Quorate can observe the whole cluster.
pub(crate) fn note(scenario: &Scenario) -> Option<String> {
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
