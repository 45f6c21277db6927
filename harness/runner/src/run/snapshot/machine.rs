//! The part of a snapshot that comes from a machine.

use std::time::Duration;

use futures::future::join;
use jiff::Timestamp;
use quorate_diagnosis::logs::new_errors;
use quorate_model::snapshot::{Call, MachineSnapshot, UnitSnapshot};
use quorate_model::{MachineName, Moment};
use quorate_steps::check::SERVICE_TARGETS;
use tokio::time::{Instant, timeout_at};

use crate::run::evidence::visible_namespaces;
use crate::run::testbed::Testbed;

/// The time limit for all that is read from one machine.
pub(in crate::run) const DEADLINE: Duration = Duration::from_secs(19);
/// An error that was logged this many seconds before the fault is not new.
const BEFORE_FAULT: f64 = 20.0;
/// How often to look for connections to a machine that does not answer, twice a second.
const SAMPLES: &str = "10";

/// Its settings, units and routes.
pub(super) async fn settings(testbed: &Testbed, name: &MachineName) -> Option<MachineSnapshot> {
    let manifests = testbed.scenario.topology.layout.manifests;
    let printed = run(testbed, name, include_str!("settings.sh"), &[manifests]).await?;
    let mut machine = MachineSnapshot::default();
    for fields in records(&printed) {
        match fields[..] {
            ["file", path, line] => machine
                .files
                .entry(path.to_owned())
                .or_default()
                .push(line.to_owned()),
            ["route", route] => machine.routes.push(route.to_owned()),
            ["etcd-in-memory", folder] => machine.etcd_in_memory = Some(folder.to_owned()),
            ["unit", name, state, at_boot] => {
                machine.units.insert(
                    name.to_owned(),
                    UnitSnapshot {
                        state: state.to_owned(),
                        at_boot: at_boot.to_owned(),
                    },
                );
            }
            _ => {}
        }
    }
    Some(machine)
}

/// The same with what it is doing.
pub(super) async fn all(testbed: &Testbed, name: &MachineName) -> Option<MachineSnapshot> {
    let (fault, is_any_lost) = {
        let history = testbed.monitor.history();
        let fault = history
            .injected()
            .find(|it| it.over.is_none())
            .or(history.injected().last());
        (
            fault.map_or(Moment::START, |it| it.begun),
            history
                .injected()
                .any(|it| history.lost(&it.machine).is_ongoing()),
        )
    };
    let age_of_fault = testbed.recorder.now() - fault;
    let seconds = (age_of_fault + BEFORE_FAULT).ceil().to_string();
    let mut args = vec![seconds.as_str(), if is_any_lost { SAMPLES } else { "1" }];
    args.extend(visible_namespaces(testbed));
    let deadline = Instant::now() + testbed.fleet.timeout(DEADLINE);
    let in_time = async |script, args| {
        timeout_at(deadline, run(testbed, name, script, args))
            .await
            .ok()
            .flatten()
    };
    // First, because they say the most and cost the least.
    let mut machine = settings(testbed, name).await?;
    let (targets, activity) = join(
        in_time(SERVICE_TARGETS, &[]),
        in_time(include_str!("activity.sh"), &args),
    )
    .await;

    let targets = targets
        .iter()
        .flat_map(|it| it.lines())
        .filter_map(|it| it.split_once(' '));
    machine.service_targets = targets
        .map(|(address, service)| (address.to_owned(), service.to_owned()))
        .collect();
    add_activity(&mut machine, &activity.unwrap_or_default(), age_of_fault);
    Some(machine)
}

fn add_activity(machine: &mut MachineSnapshot, printed: &str, age_of_fault: f64) {
    // The machine has a clock of its own.
    let mut now = Timestamp::now();
    let mut logs = Vec::new();
    for fields in records(printed) {
        match fields[..] {
            ["backend", address, status] => {
                machine
                    .backends
                    .insert(address.to_owned(), status.to_owned());
            }
            ["call", program, pod, to] => machine.calls.push(Call {
                program: program.to_owned(),
                pod: pod.to_owned(),
                to: to.to_owned(),
            }),
            ["now", time] => now = time.parse().unwrap_or(now),
            ["log", program, time, line] => logs.extend(
                time.parse()
                    .map(|time| (now.duration_since(time).as_secs_f64(), program, line)),
            ),
            _ => {}
        }
    }
    // Some of these times are whole seconds.
    machine.errors = new_errors(logs.into_iter(), age_of_fault + 2.0);
}

fn records(printed: &str) -> impl Iterator<Item = Vec<&str>> {
    printed.lines().map(|it| it.splitn(4, '\t').collect())
}

async fn run(testbed: &Testbed, name: &MachineName, script: &str, args: &[&str]) -> Option<String> {
    if testbed.monitor.history().halted(name.as_str()).is_some() {
        return None;
    }
    let script = testbed
        .fleet
        .ssh(name)
        .ok()?
        .script(script, args)
        .label(format!("reading the state of {name}"));
    let output = script
        .deadline(testbed.fleet.timeout(DEADLINE))
        .run_async(&testbed.cancel)
        .await;
    Some(
        output
            .inspect_err(|error| tracing::debug!(%error, "the snapshot is incomplete"))
            .ok()?
            .stdout,
    )
}
