//! Tests the fault `skew-clock`, if machines have their own clocks.

use std::collections::BTreeMap;

use quorate_model::Layout;
use quorate_model::record::Recorder;
use quorate_remote::access::Access;
use quorate_remote::capability::Capability;
use quorate_remote::clock::Clock;
use quorate_steps::fault::FaultContext;
use quorate_steps::fault::active::FaultTracker;
use quorate_steps::fault::testing::action;

use super::findings::{Finding, Findings, Point};
use super::rig::{Rig, message};

const POINTS: [Point; 3] = [
    Point::ClockSkewed,
    Point::ClockRestored,
    Point::ClockChangeReported,
];
/// How many seconds a clock may be off. Emulated machines on a busy host answer slowly.
const SLACK: f64 = 10.0;

pub(super) async fn check(rig: &Rig, findings: &mut Findings) {
    if let Some(impossible) = rig.provider().lacks(Capability::OwnClock).await {
        POINTS
            .into_iter()
            .for_each(|point| findings.record(point, Finding::NotOffered(impossible.what.clone())));
    } else if let Err(reason) = observe(rig, findings).await {
        findings.not_reached(&POINTS, &reason);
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
    findings.add(Point::ClockSkewed, near(ahead(rig).await? - before, -600.0));
    faults.restore(&on, None, &[]).await.map_err(message)?;
    findings.add(Point::ClockRestored, near(ahead(rig).await? - before, 0.0));

    faults.inject(&skew, &on).await.map_err(message)?;
    let ssh = rig.fleet.ssh(rig.subject()).map_err(message)?;
    Clock::set(&ssh, &rig.cancel).await.map_err(message)?;
    findings.add(
        Point::ClockChangeReported,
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

/// Seconds that the subject's clock is ahead of the host's.
pub(super) async fn ahead(rig: &Rig) -> Result<f64, String> {
    rig.fleet
        .clock(rig.subject(), &rig.cancel)
        .await
        .map(|clock| clock.ahead)
        .map_err(message)
}

fn near(moved: f64, by: f64) -> Result<String, String> {
    let seen = format!("its clock changed by {moved:.1} s");
    if (moved - by).abs() <= SLACK {
        Ok(seen)
    } else {
        Err(format!("{seen}, not by {by:.0} s"))
    }
}
