//! Tests the `skew-clock` fault on providers whose machines have their own clock.

use std::collections::BTreeMap;

use quorate_model::Layout;
use quorate_model::record::Recorder;
use quorate_remote::access::Access;
use quorate_remote::capability::Capability;
use quorate_remote::clock::Clock;
use quorate_steps::fault::FaultContext;
use quorate_steps::fault::active::FaultTracker;
use quorate_steps::fault::testing::action;

use super::findings::{Finding, Findings, Requirement};
use super::rig::{Rig, message};

const REQUIREMENTS: [Requirement; 3] = [
    Requirement::ClockSkewed,
    Requirement::ClockRestored,
    Requirement::ClockChangeReported,
];
/// The tolerated clock error in seconds. Emulated machines on a busy host respond slowly.
const TOLERANCE: f64 = 10.0;

pub(super) async fn check(rig: &Rig, findings: &mut Findings) {
    if let Some(problem) = rig.provider().why_unsupported(Capability::OwnClock).await {
        REQUIREMENTS.into_iter().for_each(|requirement| {
            findings.record(requirement, Finding::Unsupported(problem.message.clone()));
        });
    } else if let Err(reason) = observe(rig, findings).await {
        findings.not_reached(&REQUIREMENTS, &reason);
    }
}

async fn observe(rig: &Rig, findings: &mut Findings) -> Result<(), String> {
    let recorder = Recorder::unwritten();
    let active = FaultTracker::default();
    let layout = Layout::KUBEADM;
    let access = Access::new(rig.site.directory.clone(), 6443);
    let faults = FaultContext {
        fleet: &rig.fleet,
        access: &access,
        recorder: &recorder,
        cancel: &rig.cancel,
        step: None,
        active: &active,
        layout,
        exports: BTreeMap::new(),
    };
    let skew = action("skew-clock: { by: -10m }");
    let on = [rig.subject().clone()];
    let before = ahead(rig).await?;
    faults.inject(&skew, &on).await.map_err(message)?;
    findings.add(
        Requirement::ClockSkewed,
        expect_offset(ahead(rig).await? - before, -600.0),
    );
    faults.restore(&on, None, &[]).await.map_err(message)?;
    findings.add(
        Requirement::ClockRestored,
        expect_offset(ahead(rig).await? - before, 0.0),
    );

    faults.inject(&skew, &on).await.map_err(message)?;
    let ssh = rig.fleet.ssh(rig.subject()).map_err(message)?;
    Clock::set(&ssh, &rig.cancel).await.map_err(message)?;
    findings.add(
        Requirement::ClockChangeReported,
        match faults.restore(&on, None, &[]).await {
            Err(error) if error.to_string().contains("the fault ended early") => {
                Ok("the fault ended early")
            }
            Err(error) => Err(error.to_string()),
            Ok(()) => {
                Err("`restore` did not notice that something else had changed the clock".to_owned())
            }
        },
    );
    Ok(())
}

/// Returns how many seconds the subject's clock is ahead of the host's.
pub(super) async fn ahead(rig: &Rig) -> Result<f64, String> {
    rig.fleet
        .clock(rig.subject(), &rig.cancel)
        .await
        .map(|clock| clock.ahead)
        .map_err(message)
}

fn expect_offset(moved: f64, by: f64) -> Result<String, String> {
    let observed = format!("the clock changed by {moved:.1} s");
    if (moved - by).abs() <= TOLERANCE {
        Ok(observed)
    } else {
        Err(format!("{observed}, expected {by:.0} s"))
    }
}
