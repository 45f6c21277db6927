//! Uses applications as pods do. A script on the pod's machine sends the requests.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use k8s_openapi::api::core::v1::Service;
use kube::{Api, Client};

use crate::check::{Doubt, Obstacle};
use crate::event::What;
use crate::machine::Fleet;
use crate::model::MachineName;
use crate::process::ProcessError;

use super::{ObserverContext, RESTART};

pub(crate) const SCRIPT: &str = include_str!("from-pod.sh");
/// The error of a script starts with this if the machine has no suitable pod.
const NO_POD: &str = "no pod";

/// Uses the application at `address` until cancelled.
pub(super) async fn sample(
    app: String,
    address: String,
    machine: MachineName,
    fleet: Arc<Fleet>,
    context: ObserverContext,
) {
    let recorder = context.recorder.clone();
    let client = app.clone();
    let record = move |line: &str| {
        let Some((latency_ms, error)) = attempt(line) else {
            return;
        };
        let error = Some(error.to_owned()).filter(|error| !error.is_empty());
        recorder.record(What::AppSample {
            app: app.clone(),
            ok: error.is_none(),
            latency_ms,
            error,
        });
    };
    let unsent = |error| {
        context.recorder.record(What::Unsent {
            client: client.clone(),
            doubt: doubt(&machine, &error),
        });
    };
    context
        .keep_running(SCRIPT, &[&address], &machine, &fleet, record, unsent)
        .await;
}

/// Why a script could not send requests from a pod. That says nothing about what the requests are
/// for.
pub(crate) fn doubt(machine: &MachineName, error: &ProcessError) -> Doubt {
    let error = error
        .tail()
        .last()
        .cloned()
        .unwrap_or_else(|| error.to_string());
    let obstacle = if error.starts_with(NO_POD) {
        Obstacle::Cluster
    } else {
        Obstacle::Quorate
    };
    Doubt::new(
        obstacle,
        format!("Quorate cannot send requests from a pod on {machine}: {error}"),
    )
}

/// Uses the API through the Service `kubernetes` until cancelled. Like the clients in pods, it does
/// not need DNS for that.
pub(super) async fn sample_api(
    app: String,
    client: Client,
    machine: MachineName,
    fleet: Arc<Fleet>,
    context: ObserverContext,
) {
    let services: Api<Service> = Api::namespaced(client, "default");
    let find = async {
        loop {
            let service = services.get("kubernetes").await.ok();
            let ip = service.and_then(|service| service.spec?.cluster_ip?.parse::<IpAddr>().ok());
            match ip {
                Some(ip) => return SocketAddr::new(ip, 443),
                None => tokio::time::sleep(RESTART).await,
            }
        }
    };
    if let Some(address) = context.cancel.run_until_cancelled(find).await {
        sample(
            app,
            format!("kubernetes:{address}"),
            machine,
            fleet,
            context,
        )
        .await;
    }
}

/// The latency and the error in a line of the script.
pub(crate) fn attempt(line: &str) -> Option<(f64, &str)> {
    let (latency, error) = line.split_once(' ').unwrap_or((line, ""));
    Some((latency.parse().ok()?, error))
}
