//! The `controllers` check, which verifies that the controller manager reacts to a new Service. A
//! renewed leader Lease alone does not prove that its controllers are working.

use std::time::{Duration, Instant};

use async_trait::async_trait;
use k8s_openapi::api::core::v1::{Endpoints, Service as KubeService};
use kube::api::{DeleteParams, PostParams};
use kube::{Api, ResourceExt};
use quorate_model::history::History;
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{Evaluation, Service, SymptomKind};
use quorate_observers::probe::{NAMESPACE, NoAnswer, answer_within};
use quorate_remote::access::decode_object;
use serde_json::json;

use super::definition::{CheckSpec, Definition, ProbeContext, ProbeOutcome};
use super::key::{Key, keyword_check};
use crate::constructors;

/// How long healthy controllers may take to react on a busy host.
const REACTION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to retry while the API writer is still creating the namespace.
const NAMESPACE_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout of one API request.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The polling interval. A watch would share the watch cache with the controllers under test.
const INTERVAL: Duration = Duration::from_millis(100);

pub(super) static KEY: Key = keyword_check! {
    "controllers": "working" => ControllersWorking,
    summary: "The controller manager creates Endpoints for a new Service",
    doc: "\
        Quorate creates a headless Service, and the controller manager must create its \
        Endpoints object within 5 s.",
};

/// Asserts that the controller manager creates Endpoints for a new Service.
#[derive(Debug, Clone)]
pub struct ControllersWorking;

#[async_trait(?Send)]
impl Definition for ControllersWorking {
    fn spec(&self) -> CheckSpec<'_> {
        CheckSpec {
            uses_api: true,
            probe_id: Some("controllers".to_owned()),
            ..CheckSpec::new(SymptomKind::ControllersStalled, "controllers working")
        }
    }

    async fn probe(&self, context: &ProbeContext<'_>) -> ProbeOutcome {
        let evaluation = match creates_endpoints(context).await {
            Ok(true) => Evaluation::True,
            Ok(false) => Evaluation::fails(failure_reason(&context.history.borrow())),
            Err(error) => {
                let what = "cannot test the controllers because an API request failed";
                Evaluation::unknown(error.obstacle(), format!("{what}: {error}"))
            }
        };
        evaluation.into()
    }
}

/// Creates a Service, and returns whether it gets Endpoints in time.
async fn creates_endpoints(context: &ProbeContext<'_>) -> Result<bool, NoAnswer> {
    let balancer = context.observers.balancer();
    let services: Api<KubeService> = Api::namespaced(balancer.clone(), NAMESPACE);
    let endpoints: Api<Endpoints> = Api::namespaced(balancer.clone(), NAMESPACE);
    let service = json!({
        "metadata": { "generateName": "controllers-" },
        "spec": { "clusterIP": "None", "selector": { "app": "none" }, "ports": [{ "port": 80 }] },
    });
    let service = decode_object(&service).map_err(|error| NoAnswer::own(&error))?;
    let started = Instant::now();
    let name = loop {
        match answer_within(TIMEOUT, services.create(&PostParams::default(), &service)).await {
            Ok(created) => break created.name_any(),
            Err(error) if started.elapsed() >= NAMESPACE_TIMEOUT => return Err(error),
            Err(_) => tokio::time::sleep(INTERVAL).await,
        }
    };
    let created = Instant::now();
    let has_reacted = loop {
        match answer_within(TIMEOUT, endpoints.get_opt(&name)).await {
            Ok(Some(_)) => break Ok(true),
            last if created.elapsed() >= REACTION_TIMEOUT * timeout_multiplier() => {
                break last.map(|_| false);
            }
            _ => tokio::time::sleep(INTERVAL).await,
        }
    };
    // If this fails, the Service stays until its namespace is deleted.
    let _ = answer_within(TIMEOUT, services.delete(&name, &DeleteParams::default())).await;
    has_reacted
}

/// Explains why the Service got no Endpoints, based on the holder of the leader Lease.
fn failure_reason(history: &History) -> String {
    match history
        .leases
        .leaders()
        .get(Service::KubeControllerManager.as_str())
    {
        Some(machine) if history.lost_periods(machine).is_ongoing() => {
            format!("no controller manager has taken over from {machine}")
        }
        Some(machine) => format!(
            "the controller manager on {machine} holds the lease, but has not processed a new \
             Service"
        ),
        None => "a new Service has no Endpoints because no controller manager holds the lease"
            .to_owned(),
    }
}

impl constructors::Check {
    /// The controller manager creates Endpoints for a new Service within 5 s.
    ///
    /// YAML: `controllers: working`
    pub fn controllers_working() -> Self {
        Self(json!({ "controllers": "working" }))
    }
}

#[cfg(test)]
constructors::tests::documented![Check::controllers_working()];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::tests::history_builder::HistoryBuilder;

    #[test]
    fn failure_reason_names_the_lease_holder() {
        let history = History::default();
        insta::assert_snapshot!(failure_reason(&history), @"a new Service has no Endpoints because no controller manager holds the lease");
        let lease = quorate_model::event::EventKind::ComponentLease {
            component: "kube-controller-manager".to_owned(),
            machine: Some("master2".into()),
            holder: "master2_1".to_owned(),
            transitions: 0,
            acquired: None,
        };
        let history = HistoryBuilder::default().add(1.0, lease).0;
        insta::assert_snapshot!(failure_reason(&history), @"the controller manager on master2 holds the lease, but has not processed a new Service");
    }
}
