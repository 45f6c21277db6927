//! The part of a snapshot that comes from a machine.

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::time::Duration;

use futures::future::join3;
use jiff::Timestamp;
use quorate_diagnosis::logs::new_errors;
use quorate_model::snapshot::{
    LoggedError, MachineSnapshot, ProgramFile, UnansweredConnection, UnitSnapshot,
};
use quorate_model::{MachineName, Moment};
use quorate_steps::check::SERVICE_TARGETS;
use tokio::time::{Instant, timeout_at};

use super::flags::Flags;
use crate::run::evidence::visible_namespaces;
use crate::run::testbed::Testbed;

/// An error that was logged this long before the fault is not new.
const BEFORE_FAULT: Duration = Duration::from_secs(20);
/// For how many seconds to look for connections that get no answer during a fault.
const WATCH_CALLS: &str = "6";

/// Its settings, units and routes. The flags are separate, because their values must not be stored.
pub(super) async fn settings(
    testbed: &Testbed,
    name: &MachineName,
    deadline: Instant,
) -> Option<(MachineSnapshot, Flags)> {
    let manifests = testbed.scenario.cluster.layout.manifests;
    let script = include_str!("settings.sh");
    let printed = run(testbed, name, script, &[manifests], deadline).await;
    // A missing line would look like a missing setting.
    if !printed.is_complete {
        return None;
    }
    let mut machine = MachineSnapshot::default();
    let mut flags = Flags::new();
    let file = |program: &str, path: &str| ProgramFile {
        program: program.to_owned(),
        path: path.to_owned(),
    };
    for fields in printed.records() {
        match fields[..] {
            ["file", path, line] => machine
                .files
                .entry(path.to_owned())
                .or_default()
                .push(line.to_owned()),
            ["flag", program, setting] => {
                let (flag, value) = setting.split_once(['=', ' ']).unwrap_or((setting, ""));
                let of_program = flags.entry(program.to_owned()).or_default();
                of_program.insert(flag.to_owned(), value.to_owned());
            }
            ["edited", program, path] => machine.edited.push(file(program, path)),
            ["expired", program, path] => machine.expired.push(file(program, path)),
            ["drop", packets, rule] => {
                let packets = packets.parse().unwrap_or_default();
                machine.firewall.insert(rule.to_owned(), packets);
            }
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
    Some((machine, flags))
}

/// The same with what it is doing.
pub(super) async fn all(
    testbed: &Testbed,
    name: &MachineName,
    deadline: Instant,
) -> Option<(MachineSnapshot, Flags)> {
    let (fault, is_active) = {
        let history = testbed.monitor.history();
        let active = history.injected().find(|it| it.over.is_none());
        let fault = active.or(history.injected().last());
        (fault.map_or(Moment::START, |it| it.begun), active.is_some())
    };
    let age_of_fault = testbed.recorder.now() - fault;
    let seconds = (age_of_fault + BEFORE_FAULT)
        .as_secs_f64()
        .ceil()
        .to_string();
    let mut log_args = vec![seconds.as_str()];
    log_args.extend(visible_namespaces(testbed));
    let call_args = [if is_active { WATCH_CALLS } else { "0" }];
    // First, because they say the most and cost the least.
    let (mut machine, flags) = settings(testbed, name, deadline).await?;
    let (targets, calls, logs) = join3(
        run(testbed, name, SERVICE_TARGETS, &[], deadline),
        run(
            testbed,
            name,
            include_str!("calls.sh"),
            &call_args,
            deadline,
        ),
        run(testbed, name, include_str!("logs.sh"), &log_args, deadline),
    )
    .await;

    machine.is_incomplete = [&targets, &calls, &logs].iter().any(|it| !it.is_complete);
    machine.service_targets = targets
        .lines
        .iter()
        .filter_map(|it| it.split_once(' '))
        .map(|(address, service)| (address.to_owned(), service.to_owned()))
        .collect();
    add_calls(&mut machine, &calls);
    machine.errors = errors(&logs, age_of_fault);
    Some((machine, flags))
}

fn add_calls(machine: &mut MachineSnapshot, printed: &Printed) {
    for fields in BTreeSet::from_iter(printed.records()) {
        match fields[..] {
            ["backend", address, status] => {
                machine
                    .backends
                    .insert(address.to_owned(), status.to_owned());
            }
            ["call", program, pod, to] => machine.calls.push(UnansweredConnection {
                program: program.to_owned(),
                pod: pod.to_owned(),
                to: to.to_owned(),
            }),
            _ => {}
        }
    }
}

fn errors(printed: &Printed, age_of_fault: Duration) -> Vec<LoggedError> {
    // The machine has a clock of its own.
    let mut now = Timestamp::now();
    let mut logs = Vec::new();
    for fields in printed.records() {
        match fields[..] {
            ["now", time] => now = time.parse().unwrap_or(now),
            ["log", program, time, line] => logs.extend(time.parse().map(|time| {
                (
                    now.duration_since(time).try_into().unwrap_or_default(),
                    program,
                    line,
                )
            })),
            _ => {}
        }
    }
    // Some of these times are whole seconds.
    new_errors(logs.into_iter(), age_of_fault + Duration::from_secs(2))
}

/// What a script has printed before its deadline.
#[derive(Default)]
struct Printed {
    lines: Vec<String>,
    is_complete: bool,
}

impl Printed {
    fn records(&self) -> impl Iterator<Item = Vec<&str>> {
        self.lines.iter().map(|it| it.splitn(4, '\t').collect())
    }
}

async fn run(
    testbed: &Testbed,
    name: &MachineName,
    script: &str,
    args: &[&str],
    deadline: Instant,
) -> Printed {
    let is_running = testbed.monitor.history().halted(name.as_str()).is_none();
    let Some(session) = testbed.fleet.ssh(name).ok().filter(|_| is_running) else {
        return Printed::default();
    };
    let (sender, lines) = mpsc::channel();
    let script = session
        .script(script, args)
        .label(format!("reading the state of {name}"))
        .deadline(deadline - Instant::now())
        .on_line(move |line| _ = sender.send(line.to_owned()));
    let ended = timeout_at(deadline, script.run_async(&testbed.cancel)).await;
    // An error is not logged, because it quotes the output, which may have secrets.
    Printed {
        lines: lines.try_iter().collect(),
        is_complete: matches!(ended, Ok(Ok(_))),
    }
}
