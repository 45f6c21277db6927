//! Tests each provider on real machines: `contract` checks what every provider must do.
//! `docker::violations` checks that this test notices a provider that breaks its promises.
//!
//! If a provider does not work on this host, its tests are ignored, or fail if `QUORATE_PROVIDER`
//! requests it.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

use libtest_mimic::Failed;
use quorate_providers::machine::providers;
use quorate_scenarios::trials::ProviderTests;
use quorate_scenarios::{block_on, contract, trials};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

#[tokio::main]
async fn main() {
    let mut tests = ProviderTests::from_env();
    for provider in providers::all() {
        let name = provider.name();
        let problem = trials::problem(provider.as_ref()).await;
        tests.add(name, "contract", problem.as_deref(), move || {
            block_on(keeps_the_contract(name))
        });
        if name == "docker" {
            tests.add(name, "violations", problem.as_deref(), || {
                block_on(lies_are_noticed())
            });
        }
    }
    tests.run().await;
}

async fn keeps_the_contract(provider: &str) -> Result<(), Failed> {
    let findings = Box::pin(contract::check(provider, &cancelled_by_signals())).await;
    if !findings.kept() {
        return Err(format!("{provider} breaks the contract\n{findings}").into());
    }
    println!("{findings}");
    Ok(())
}

async fn lies_are_noticed() -> Result<(), Failed> {
    let report = Box::pin(contract::check_violations(&cancelled_by_signals())).await?;
    println!("all lies were noticed:\n{report}");
    Ok(())
}

/// SIGINT and SIGTERM cancel a test, which then removes its machines.
fn cancelled_by_signals() -> CancellationToken {
    let cancel = CancellationToken::new();
    for kind in [SignalKind::interrupt(), SignalKind::terminate()] {
        let mut signal = signal(kind).unwrap();
        let cancel = cancel.clone();
        tokio::spawn(async move {
            signal.recv().await;
            cancel.cancel();
        });
    }
    cancel
}
