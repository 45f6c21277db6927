//! Background load: writes objects through the load balancer to keep the cluster busy. These writes
//! are not audited.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;
use tokio::task::JoinSet;

use super::ObserverContext;
use super::writer::NAMESPACE;

/// The number of objects that are updated in rotation. They are Secrets, to keep them out of the
/// audited writer's ConfigMap list and watch.
const OBJECTS: u64 = 100;
/// The maximum number of writes in flight. Further writes are skipped, for example during an
/// outage.
const MAX_IN_FLIGHT: usize = 200;

/// Writes until canceled, and then records a summary. Returns the number of successful writes.
pub(super) async fn write(client: Client, per_second: u32, context: ObserverContext) -> u64 {
    let objects: Api<Secret> = Api::namespaced(client, NAMESPACE);
    let mut ticks = context.ticks(Duration::from_secs(1) / per_second);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Burst);
    let mut writes = JoinSet::new();
    let mut done = 0_u64;
    let mut failed = 0_u64;
    let mut skipped = 0_u64;
    for number in 0_u64.. {
        tokio::select! {
            () = context.cancel.cancelled() => break,
            _ = ticks.tick() => {}
        }
        while let Some(written) = writes.try_join_next() {
            match written {
                Ok(true) => done += 1,
                _ => failed += 1,
            }
        }
        if writes.len() >= MAX_IN_FLIGHT {
            skipped += 1;
        } else {
            let objects = objects.clone();
            writes.spawn(async move {
                let name = format!("load-{}", number % OBJECTS);
                let object = json!({
                    "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name },
                    "stringData": { "write": number.to_string() },
                });
                objects
                    .patch(
                        &name,
                        &PatchParams::apply("quorate").force(),
                        &Patch::Apply(object),
                    )
                    .await
                    .is_ok()
            });
        }
    }
    context.recorder.notice(format!(
        "background load: {done} writes succeeded, {failed} failed, {skipped} were skipped"
    ));
    done
}
