//! The part of a snapshot that comes from a machine.

pub(crate) mod flags;

use std::collections::BTreeSet;
use std::sync::mpsc;
use std::time::Duration;

use futures::future::{join_all, join3};
use jiff::Timestamp;
use quorate_diagnosis::logs::new_errors;
use quorate_model::snapshot::{
    LoggedError, MachineSnapshot, ProgramFile, Snapshot, UnansweredConnection, UnitSnapshot,
};
use quorate_model::{Layout, Machine};
use quorate_remote::ssh::Ssh;
use quorate_steps::check::SERVICE_TARGETS;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use self::flags::{Flags, MachineFlags};

/// An error that was logged this long before the fault is not new.
const BEFORE_FAULT: Duration = Duration::from_secs(20);
/// For how many seconds to look for connections that get no answer during a fault.
const WATCH_CALLS: &str = "6";

/// The machines to inspect, and how to reach them.
#[derive(Debug)]
pub struct Machines<'a> {
    /// Every machine of the cluster, with its connection if it can be reached.
    pub all: Vec<(&'a Machine, Option<Ssh>)>,
    /// Where the distribution keeps its files.
    pub layout: &'static Layout,
    /// Set after a failure, to also read logs and unanswered connections.
    pub activity: Option<Activity<'a>>,
    /// When to stop reading.
    pub deadline: Instant,
    /// Stops reading early.
    pub cancel: &'a CancellationToken,
}

/// Selects the logs and connections to read after a failure.
#[derive(Debug)]
pub struct Activity<'a> {
    /// The time since the most relevant fault began.
    pub age_of_fault: Duration,
    /// Whether that fault is still active.
    pub is_active: bool,
    /// Patterns of the namespaces whose pod logs may be read.
    pub namespaces: BTreeSet<&'a str>,
}

/// Returns a snapshot that has only the parts that come from machines.
pub(crate) async fn read(machines: &Machines<'_>) -> Snapshot {
    let each = machines.all.iter().map(async |(machine, ssh)| {
        let ssh = ssh.as_ref()?;
        let state = match &machines.activity {
            Some(activity) => all(machines, ssh, activity).await,
            None => settings(machines, ssh).await,
        };
        Some((*machine, state?))
    });
    let (states, flags): (_, Vec<_>) = join_all(each)
        .await
        .into_iter()
        .flatten()
        .map(|(machine, (state, flags))| {
            let flags = MachineFlags {
                name: machine.name.to_string(),
                address: machine.ip.to_string(),
                role: machine.role,
                flags,
            };
            ((machine.name.to_string(), state), flags)
        })
        .unzip();
    Snapshot {
        addresses: machines
            .all
            .iter()
            .map(|(machine, _)| (machine.name.to_string(), machine.ip.to_string()))
            .collect(),
        machines: states,
        differences: flags::differences(&flags),
        ..Snapshot::default()
    }
}

/// Its settings, units and routes. The flags are separate, because their values must not be stored.
async fn settings(machines: &Machines<'_>, ssh: &Ssh) -> Option<(MachineSnapshot, Flags)> {
    let script = include_str!("settings.sh");
    let printed = run(machines, ssh, script, &[machines.layout.manifests]).await;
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
async fn all(
    machines: &Machines<'_>,
    ssh: &Ssh,
    activity: &Activity<'_>,
) -> Option<(MachineSnapshot, Flags)> {
    let seconds = (activity.age_of_fault + BEFORE_FAULT)
        .as_secs_f64()
        .ceil()
        .to_string();
    let mut log_args = vec![seconds.as_str()];
    log_args.extend(activity.namespaces.iter().copied());
    let call_args = [if activity.is_active { WATCH_CALLS } else { "0" }];
    // First, because they say the most and cost the least.
    let (mut machine, flags) = settings(machines, ssh).await?;
    let (targets, calls, logs) = join3(
        run(machines, ssh, SERVICE_TARGETS, &[]),
        run(machines, ssh, include_str!("calls.sh"), &call_args),
        run(machines, ssh, include_str!("logs.sh"), &log_args),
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
    machine.errors = errors(&logs, activity.age_of_fault);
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

async fn run(machines: &Machines<'_>, ssh: &Ssh, script: &str, args: &[&str]) -> Printed {
    let deadline = machines.deadline;
    let (sender, lines) = mpsc::channel();
    let script = ssh
        .script(script, args)
        .label(format!("reading the state of {}", ssh.machine()))
        .deadline(deadline - Instant::now())
        .on_line(move |line| _ = sender.send(line.to_owned()));
    let ended = timeout_at(deadline, script.run_async(machines.cancel)).await;
    // An error is not logged, because it quotes the output, which may have secrets.
    Printed {
        lines: lines.try_iter().collect(),
        is_complete: matches!(ended, Ok(Ok(_))),
    }
}
