//! The fixes that both predictions and diagnoses suggest, checked against the workload.

use quorate_model::OwnerKind;
use quorate_model::snapshot::{Dependency, NodeConstraint, PodSnapshot, Singleton, Snapshot};

/// The taint detaches volumes, so a node that is still writing to them would corrupt the data.
pub(crate) const OUT_OF_SERVICE: &str =
    "power the failed node off, and only then taint it with `node.kubernetes.io/out-of-service`";

pub(crate) fn has_data(pod: &PodSnapshot) -> bool {
    pod.volume.is_some()
        || pod.host_path.is_some()
        || matches!(pod.tie, Some(NodeConstraint::Claim(_)))
}

/// Whether `pod` serves a database's port. A proxy does too, but calls the database behind it.
fn is_database(snapshot: &Snapshot, pod: &PodSnapshot) -> bool {
    let has_port = |service: &String| {
        let ports = snapshot.service(service).map(|service| &service.ports);
        ports
            .and_then(|all| all.first())
            .is_some_and(|port| port.is_database)
    };
    let is_proxy_call = |call: &Dependency| {
        pod.owner.as_ref() == Some(&call.workload)
            && !pod.services.contains(&call.service)
            && has_port(&call.service)
    };
    pod.services.iter().any(has_port) && !snapshot.dependencies.iter().any(is_proxy_call)
}

pub(crate) fn replicate_data(pod: &PodSnapshot, places: &str) -> String {
    let replicate = format!(
        "keep the data on several {places} with the application's own replication; do not just raise `replicas`"
    );
    if pod.attachments.is_empty() {
        return replicate;
    }
    format!("{replicate}. Until then, on-call must {OUT_OF_SERVICE}")
}

/// Returns how the workload of `pod`, whose `replicas` fail together, can survive that. `places` is
/// a plural, such as `nodes`.
pub(crate) fn redundancy(
    snapshot: &Snapshot,
    pod: &PodSnapshot,
    replicas: usize,
    places: &str,
) -> String {
    let owner = pod.owner.as_ref();
    if owner.is_some_and(|owner| owner.kind == OwnerKind::DaemonSet) {
        return "let the DaemonSet run on more nodes".to_owned();
    }
    if replicas > 1 {
        return format!("spread the pods across {places} (`topologySpreadConstraints`)");
    }
    if has_data(pod) || is_database(snapshot, pod) {
        return replicate_data(pod, places);
    }
    let reason = match owner.and_then(|owner| snapshot.singletons.get(owner)) {
        None => {
            return format!(
                "run two or more pods on different {places} (`topologySpreadConstraints`)"
            );
        }
        Some(Singleton::FixedId(variable)) => format!("replicas would share one `{variable}`"),
        Some(Singleton::Managed(kind)) => format!("its {kind} decides the number of pods"),
        Some(Singleton::Recreate) => {
            "`strategy: Recreate` suggests that it must not run twice".to_owned()
        }
    };
    format!("lower the pod's `tolerationSeconds`; do not just raise `replicas`, because {reason}")
}
