//! Keeps the hypervisor's evidence about virtual machines, and reports those that hung.

use std::time::Duration;

use futures::future::join_all;
use quorate_engine::failure::{Failure, Result};
use quorate_model::event::FileRole;
use quorate_model::problem::{Error, Problem};
use quorate_model::{Machine, MachineName, secret};
use quorate_providers::machine::built::{BuiltMachines, Disturbance};
use quorate_providers::machine::vm_log::VmLog;

use crate::testbed::Testbed;

/// How long a hypervisor or a machine may take to answer. Long enough for a reboot.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// Describes the virtual machines that hung, if the run did not pass.
pub(super) async fn hangs(
    testbed: &Testbed,
    machines: &BuiltMachines,
    ended: &Result<()>,
) -> Option<String> {
    if machines.in_containers() || matches!(ended, Ok(()) | Err(Failure::Interrupted)) {
        return None;
    }
    let each = testbed.fleet.machines();
    let each = each.map(|machine| hang(testbed, machines, machine));
    let found = testbed.cancel.run_until_cancelled(join_all(each)).await?;
    let found: Vec<String> = found.into_iter().flatten().collect();
    let fix = "read the console and the hypervisor's log under machines/ in the run's directory. \
               If a machine with several CPUs hangs again, try `cpus: 1` in the topology";
    (!found.is_empty()).then(|| Problem::new(found.join("\n"), fix).into())
}

async fn hang(testbed: &Testbed, machines: &BuiltMachines, machine: &Machine) -> Option<String> {
    let Testbed { active, fleet, .. } = testbed;
    let name = &machine.name;
    let disturbance = if active.switched_off(name) {
        Disturbance::SwitchedOff
    } else if active.has_fault(name) {
        Disturbance::Fault
    } else {
        Disturbance::None
    };
    let ssh = fleet.ssh(name).ok();
    let limit = fleet.timeout(ANSWER_TIMEOUT);
    let hang = machines.hang(machine, ssh, disturbance, limit).await?;
    Some(format!("the virtual machine {name} hung: {hang}"))
}

/// Copies each virtual machine's console and hypervisor log into `machines/` in the run directory.
pub(super) async fn collect_logs(testbed: &Testbed, machines: &BuiltMachines, ended: &Result<()>) {
    let each = testbed.fleet.machines().map(async |Machine { name, .. }| {
        for log in machines.logs(name).await {
            // Only root can read some of libvirt's logs, which is no news after a run that passed.
            if let Err(error) = save(testbed, name, log)
                && ended.is_err()
            {
                let message = format!("the logs of {name} are incomplete: {error}");
                testbed.recorder.notice(message);
            }
        }
    });
    join_all(each).await;
}

fn save(testbed: &Testbed, machine: &MachineName, log: VmLog) -> Result<(), Error> {
    let text = secret::mask(&log.text?);
    let relative = format!("machines/{machine}");
    let directory = testbed.directory.path().join(&relative);
    std::fs::create_dir_all(&directory)?;
    std::fs::write(directory.join(&log.name), text)?;
    let path = format!("{relative}/{}", log.name);
    testbed
        .recorder
        .log_file(path, FileRole::Log, Some(machine));
    Ok(())
}
