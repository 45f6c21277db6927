//! Checks that the cluster supports a step that a Rust test submits during the run.

use quorate_engine::failure::{Failure, Result, run_error, stopped};
use quorate_engine::scenario::{Action, Scenario, Step};
use quorate_model::event::EventKind;
use quorate_model::problem::Problem;
use quorate_model::record::Recorder;
use quorate_model::{Owner, OwnerKind, StepTarget};
use quorate_steps::fault::Fault;
use tokio_util::sync::CancellationToken;

use crate::support::unsupported;
use crate::testbed::Testbed;

/// Returns whether Quorate built the cluster without CoreDNS.
fn lacks_dns(testbed: &Testbed) -> bool {
    let history = testbed.monitor.history();
    let mut pods = history
        .pods
        .current()
        .values()
        .chain(history.pods.deleted());
    testbed.scenario.cluster.disposable
        && !pods.any(|pod| pod.owner == Owner::new(OwnerKind::Deployment, "kube-system", "coredns"))
}

/// Fails if the cluster was not built for a step, or its machines do not support it.
pub(super) async fn supports(testbed: &Testbed, step: &Step) -> Result<()> {
    let Testbed {
        scenario, cancel, ..
    } = testbed;
    let mut single_step = scenario.clone();
    single_step.steps = vec![step.clone()];
    single_step.always.clear();
    let is_planned_upgrade = |planned: &Step| {
        planned.upgrade().map(|upgrade| &upgrade.to) == step.upgrade().map(|upgrade| &upgrade.to)
    };
    let lacks_upgrade = single_step.upgrades() && !scenario.steps.iter().any(is_planned_upgrade);
    let lacks_disk =
        single_step.fills_disk() && scenario.cluster.disposable && !scenario.fills_disk();
    if lacks_upgrade || lacks_disk {
        let fix = if lacks_disk {
            "pass the same fault to `prepare_for`, before `run`"
        } else {
            "pass the same upgrade to `prepare_upgrade`, before `run`"
        };
        return Err(run_error(Problem::new(
            "the cluster was not built for this step",
            fix,
        )));
    }
    if single_step.needs_dns() && lacks_dns(testbed) {
        let fix = "run `quorate doctor` to see why CoreDNS cannot be downloaded";
        return Err(run_error(Problem::new("this cluster has no DNS", fix)));
    }
    let Some(fault) = step.fault() else {
        return Ok(());
    };
    single_step.steps[0].action = Action::Fault(Fault {
        on: candidates(testbed, &fault.on),
        ..fault.clone()
    });
    require_support(&single_step, testbed.provider, &testbed.recorder, cancel).await
}

/// Fails if the machines do not support a step of `scenario`. Records a caveat for each fault that
/// is milder on these machines than on real hardware.
pub(crate) async fn require_support(
    scenario: &Scenario,
    provider: Option<&str>,
    recorder: &Recorder,
    cancel: &CancellationToken,
) -> Result<()> {
    let problems = cancel.run_until_cancelled(unsupported(scenario, provider, cancel));
    let problems = problems.await.ok_or(Failure::Interrupted)?;
    let problems = problems.map_err(|error| stopped(&error, cancel))?.problems;
    if problems.has_errors() {
        return Err(run_error(problems.brief()));
    }
    for warning in problems.iter() {
        let message = warning.message().to_owned();
        recorder.record(EventKind::Caveat { message });
    }
    Ok(())
}

/// Narrows a selector to its candidate machines that have no active fault. A selector never picks a
/// faulted machine, and Quorate may be unable to log in to one.
fn candidates(testbed: &Testbed, target: &StepTarget) -> StepTarget {
    let cluster = &testbed.scenario.cluster;
    let (StepTarget::Selector { .. }, Some(machines)) = (target, target.candidates(cluster)) else {
        return target.clone();
    };
    let history = testbed.monitor.history();
    let healthy = machines
        .into_iter()
        .filter(|machine| history.active_faults(machine).next().is_none());
    StepTarget::Machines(healthy.collect())
}
