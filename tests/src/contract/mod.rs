//! Tests what every provider must do, on two real machines without Kubernetes.
//!
//! A [`Point`] is one promise of the contract. The tests do not trust what a provider reports: one
//! machine watches the other, and the hypervisor's or Docker's own tool shows what exists.

mod cable;
mod clock;
mod findings;
mod violations;
mod pause;
mod peer;
mod power;
mod removal;
mod rig;
mod start;

use std::panic::AssertUnwindSafe;

pub use findings::{Finding, Findings, Point};
use futures::FutureExt;
pub use violations::check_violations;
use quorate_providers::machine::provider::Provider;
use rig::Rig;
use tokio_util::sync::CancellationToken;

/// Tests a provider. Always removes the machines.
pub async fn check(provider: &str, cancel: &CancellationToken) -> Findings {
    let mut findings = Findings::of(provider);
    let rig = match Rig::create(provider, None, cancel).await {
        Ok(rig) => rig,
        Err(reason) => {
            findings.fail(Point::ComesUp, reason);
            return findings;
        }
    };
    let checked = AssertUnwindSafe(Box::pin(check_machines(&rig, &mut findings)))
        .catch_unwind()
        .await;
    rig.remove().await;
    if checked.is_ok() && !cancel.is_cancelled() {
        check_half_created(provider, &mut findings, cancel).await;
    }
    findings
}

async fn check_machines(rig: &Rig, findings: &mut Findings) {
    if !start::check(rig, findings).await {
        return;
    }
    // Without optimization, these futures would overflow the stack.
    Box::pin(pause::check(rig, findings)).await;
    Box::pin(clock::check(rig, findings)).await;
    Box::pin(cable::check(rig, findings)).await;
    Box::pin(power::check_halt(rig, findings)).await;
    Box::pin(power::check_foreign_disks(rig, findings)).await;
    Box::pin(power::check_kill(rig, findings)).await;
    Box::pin(removal::check_destroy(rig, findings)).await;
}

async fn check_half_created(provider: &str, findings: &mut Findings, cancel: &CancellationToken) {
    match Rig::create(provider, None, cancel).await {
        Ok(rig) => {
            let _ = AssertUnwindSafe(removal::check_half_created(&rig, findings))
                .catch_unwind()
                .await;
            rig.remove().await;
        }
        Err(reason) => findings.fail(Point::HalfCreatedFound, reason),
    }
}

/// A provider that must exist.
fn named(provider: &str) -> Box<dyn Provider> {
    quorate_providers::machine::providers::by_name(provider).unwrap()
}
