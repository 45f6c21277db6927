//! The fixes that both predictions and diagnoses suggest, checked against the workload.

use quorate_model::OwnerKind;
use quorate_model::snapshot::{PodSnapshot, Singleton};

pub(crate) use crate::role::has_data;
use crate::role::{Role, Roles};

/// The taint detaches volumes, so a node that is still writing to them would corrupt the data.
pub(crate) const OUT_OF_SERVICE: &str =
    "power the failed node off, and only then taint it with `node.kubernetes.io/out-of-service`";

pub(crate) fn add_volume(places: &str) -> String {
    format!(
        "put the data on a persistent volume, and then on several {places} with the application's own replication; do not just raise `replicas`"
    )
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
    roles: &Roles<'_>,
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
    if roles.is_volatile_database(pod) {
        return add_volume(places);
    }
    if has_data(pod) || matches!(roles.of(pod), Role::Store(_)) {
        return replicate_data(pod, places);
    }
    let add_pods =
        format!("run two or more pods on different {places} (`topologySpreadConstraints`)");
    let reason = match owner.and_then(|owner| roles.snapshot.singletons.get(owner)) {
        None if roles.can_have_replicas(pod) => return add_pods,
        None => {
            return format!(
                "if the application keeps no state in memory and may run twice, {add_pods}"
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
