//! Applies `--skip-eviction` to the machines that a fault is about to take away.

use quorate_engine::failure::{Result, run_error};
use quorate_model::{FaultAction, MachineName, Service};

use crate::testbed::Testbed;
use crate::workload::tolerations;

/// Shortens the tolerations of the pods on `on`, if the fault can make their nodes NotReady.
pub(super) async fn skip(
    testbed: &Testbed,
    action: &FaultAction,
    on: &[MachineName],
) -> Result<()> {
    let loses_node = action.disables(Service::Kubelet) || action.partitioned_from().is_some();
    if !testbed.scenario.skips_eviction || !loses_node {
        return Ok(());
    }
    let is_first = {
        let history = testbed.monitor.history();
        if on.iter().any(|it| history.has_active_machine_fault(it)) {
            return Ok(());
        }
        history.faults.iter().all(|fault| !fault.is_active())
    };
    let failed = |error: &dyn std::fmt::Display| {
        run_error(format!("cannot skip the wait for eviction: {error}"))
    };
    let faults = testbed.faults(None, &testbed.cancel);
    let client = faults.tools().client().await.map_err(|it| failed(&it))?;
    // The pods that survived an earlier round must not be evicted early by accident.
    if is_first {
        tolerations::restore(&client)
            .await
            .map_err(|it| failed(&it))?;
    }
    for machine in on {
        let shortened = tolerations::shorten(&client, machine).await;
        if let Some(event) = shortened.map_err(|it| failed(&it))? {
            testbed.recorder.record(event);
        }
    }
    Ok(())
}
