//! What worked on a machine before the first fault, and does not although the machine has no fault.

use quorate_model::snapshot::{MachineSnapshot, UnitSnapshot};

use crate::Finding;
use crate::case::Case;

pub(crate) fn not_restored(case: &Case<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, now) in case.survivors() {
        let Some(before) = case.history.first_snapshot.machines.get(name) else {
            continue;
        };
        let is_active = |unit: &UnitSnapshot| unit.state == "active";
        // containerd comes before kubelet, which needs it.
        let stopped = now
            .units
            .iter()
            .find(|(unit, it)| !is_active(it) && before.units.get(*unit).is_some_and(is_active));
        findings.extend(stopped.map(|(unit, state)| stopped_unit(case, name, now, unit, state)));
        for (path, lines) in now
            .files
            .iter()
            .filter(|(path, _)| path.starts_with("/proc/"))
        {
            if let Some(old) = before.files.get(path).filter(|it| *it != lines) {
                findings.push(
                    Finding::new(format!("{name} has lost a kernel setting"))
                        .seen([format!(
                            "{path} was {} before the first fault, and is {} now",
                            old.concat(),
                            lines.concat()
                        )])
                        .change("set it at each boot, for example in /etc/sysctl.d"),
                );
            }
        }
    }
    findings
}

fn stopped_unit(
    case: &Case<'_>,
    name: &str,
    machine: &MachineSnapshot,
    unit: &str,
    UnitSnapshot { state, at_boot }: &UnitSnapshot,
) -> Finding {
    let has_booted = case
        .history
        .disturbed
        .get(name)
        .is_some_and(|it| it.booted.is_some());
    let seen =
        format!("the unit was active before the first fault, and is {state} and {at_boot} now");
    if has_booted && state == "inactive" && at_boot != "enabled" {
        let unmask = if at_boot == "masked" {
            format!("`systemctl unmask {unit}` and ")
        } else {
            String::new()
        };
        return Finding::new(format!("{unit} on {name} does not start at boot"))
            .seen([seen])
            .change(format!(
                "run {unmask}`systemctl enable {unit}` on all machines that need it"
            ));
    }
    let error = machine.errors.iter().find(|it| it.program == unit);
    Finding::new(format!("{unit} on {name} does not run"))
        .seen([seen])
        .seen(error.map(|it| format!("it logs `{}`", case.with_names(&it.message))))
}
