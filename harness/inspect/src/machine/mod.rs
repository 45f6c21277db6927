//! Builds the machine half of a snapshot over ssh.
//!
//! Each machine runs several read-only scripts concurrently, and `records` parses their output.

pub(crate) mod flags;
mod records;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;
use std::time::Duration;

use futures::future::{OptionFuture, join, join5};
use futures::{StreamExt, stream};
use quorate_model::gap::Gap;
use quorate_model::snapshot::{Snapshot, UnansweredConnection, Unchecked};
use quorate_model::{Cluster, Machine, MachineName};
use quorate_remote::ssh::Ssh;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::sync::CancellationToken;

use self::flags::MachineFlags;
use self::records::Reading;
use crate::dependencies::Connection;

const SETTINGS_SCRIPT: &str = concat!(include_str!("units.sh"), include_str!("settings.sh"));
const PROGRAMS_SCRIPT: &str = concat!(include_str!("units.sh"), include_str!("programs.sh"));
const BOOT_SCRIPT: &str = concat!(include_str!("units.sh"), include_str!("boot.sh"));
const CALLS_SCRIPT: &str = include_str!("calls.sh");
const CONNECTIONS_SCRIPT: &str = include_str!("connections.sh");
const LOGS_SCRIPT: &str = include_str!("logs.sh");

/// The number of machines to read concurrently. Each one needs about twenty file descriptors.
const CONCURRENCY: usize = 32;
/// How much log history to read from before the fault, to tell new errors from existing ones.
const BEFORE_FAULT: Duration = Duration::from_secs(20);
/// How many seconds to sample unanswered connections after a failure, because clients pause between
/// attempts, and not every machine has conntrack.
const WATCH_CALLS: &str = "2";

/// The machines to inspect, and how to reach them.
#[derive(Debug)]
pub struct Machines<'a> {
    /// Every machine in the cluster, with its ssh connection if it is reachable.
    pub all: Vec<(&'a Machine, Option<Ssh>)>,
    /// The cluster that the machines form.
    pub cluster: &'a Cluster,
    /// Set after a failure, to also read logs.
    pub activity: Option<Activity<'a>>,
    /// The addresses of the pods and machines that cannot answer, such as those of deleted pods.
    pub silent: BTreeSet<String>,
    /// The deadline for all scripts.
    pub deadline: Instant,
    /// Cancels the scripts before the deadline.
    pub cancel: &'a CancellationToken,
}

/// Selects the logs to read after a failure.
#[derive(Debug)]
pub struct Activity<'a> {
    /// The time since the most relevant fault began.
    pub age_of_fault: Duration,
    /// Glob patterns for the namespaces whose pod logs may be read.
    pub namespaces: BTreeSet<&'a str>,
}

impl Machines<'_> {
    /// Samples the unanswered connections once, and returns them by machine.
    pub async fn unanswered_connections(&self) -> BTreeMap<MachineName, Vec<UnansweredConnection>> {
        let each = self.all.iter().map(async |(machine, ssh)| {
            let mut reading = Reading::default();
            reading.add(&calls(self, ssh.as_ref()?, "0").await.lines);
            let calls = reading.machine.calls;
            (!calls.is_empty()).then(|| (machine.name.clone(), calls))
        });
        let found: Vec<_> = stream::iter(each).buffered(CONCURRENCY).collect().await;
        found.into_iter().flatten().collect()
    }
}

/// Returns a snapshot with only the machine-derived fields set, and the connections of pods.
pub(crate) async fn read(machines: &Machines<'_>) -> (Snapshot, BTreeSet<Connection>) {
    let mut connections = BTreeSet::new();
    let each = machines.all.iter().map(async |(machine, ssh)| match ssh {
        Some(ssh) => (*machine, read_machine(machines, ssh).await),
        None => (*machine, None),
    });
    let mut snapshot = Snapshot::default();
    let mut all_flags = Vec::new();
    // Machine names, keyed by what is unknown and why.
    let mut unknown: BTreeMap<(String, String), Vec<_>> = BTreeMap::new();
    let mut readings = stream::iter(each).buffered(CONCURRENCY);
    while let Some((machine, reading)) = readings.next().await {
        let name = &machine.name;
        let address = machine.ip.to_string();
        snapshot.addresses.insert(name.clone(), address.clone());
        if !machines.cluster.has_ssh(name) {
            continue;
        }
        let Some(reading) = reading else {
            let key = ("all settings".to_owned(), "no ssh response".to_owned());
            unknown.entry(key).or_default().push(name);
            continue;
        };
        for Unchecked { what, reason } in reading.unknown {
            unknown.entry((what, reason)).or_default().push(name);
        }
        snapshot.machines.insert(name.clone(), reading.machine);
        connections.extend(reading.connections);
        all_flags.push(MachineFlags {
            name: name.clone(),
            address,
            role: machine.role,
            flags: reading.flags,
        });
    }
    snapshot.differences = flags::differences(&all_flags);
    flags::ignore_edits_in_use(&all_flags, &mut snapshot.machines);
    for ((what, reason), names) in unknown {
        let part = what.trim_start_matches("the ").replace(' ', "-");
        for name in names {
            snapshot.gaps.push(Gap::new(
                format!("machine:{name}/{part}"),
                format!("{what} on {name}"),
                &reason,
                "check the machine with `quorate ssh`, and try again",
            ));
        }
    }
    (snapshot, connections)
}

/// Reads one machine. Returns `None` if `settings.sh` did not finish, because a missing line would
/// look like a missing setting. Partial output from the other scripts is still valid.
async fn read_machine(machines: &Machines<'_>, ssh: &Ssh) -> Option<Reading> {
    let activity = machines.activity.as_ref();
    let seconds = activity.map_or("0", |_| WATCH_CALLS);
    let logs = OptionFuture::from(activity.map(|activity| logs(machines, ssh, activity)));
    let (settings, programs, boot, connections, (calls, logs)) = join5(
        run(
            machines,
            ssh,
            SETTINGS_SCRIPT,
            &[machines.cluster.layout.manifests],
        ),
        run(machines, ssh, PROGRAMS_SCRIPT, &[]),
        run(machines, ssh, BOOT_SCRIPT, &[]),
        run(machines, ssh, CONNECTIONS_SCRIPT, &[]),
        join(calls(machines, ssh, seconds), logs),
    )
    .await;
    if !settings.is_complete {
        return None;
    }
    let mut reading = Reading::default();
    for output in [&settings, &programs, &boot, &connections, &calls] {
        reading.add(&output.lines);
    }
    if !programs.is_complete || !boot.is_complete {
        let unknown = Unchecked::new("some reboot checks", "timed out");
        reading.unknown.push(unknown);
    }
    if !connections.is_complete {
        reading
            .unknown
            .push(Unchecked::new("the connections of pods", "timed out"));
    }
    if let Some((activity, logs)) = activity.zip(logs) {
        reading.add(&logs.lines);
        let machine = &mut reading.machine;
        machine.is_incomplete = !(calls.is_complete && logs.is_complete);
        machine.errors = records::errors(&logs.lines, activity.age_of_fault);
    }
    Some(reading)
}

/// Samples the unanswered connections for `seconds`, and returns each once.
async fn calls(machines: &Machines<'_>, ssh: &Ssh, seconds: &str) -> ScriptOutput {
    let mut args = vec![seconds];
    args.extend(machines.silent.iter().map(String::as_str));
    let mut output = run(machines, ssh, CALLS_SCRIPT, &args).await;
    output.lines.sort();
    output.lines.dedup();
    output
}

async fn logs(machines: &Machines<'_>, ssh: &Ssh, activity: &Activity<'_>) -> ScriptOutput {
    let age = activity.age_of_fault + BEFORE_FAULT;
    let seconds = age.as_secs_f64().ceil().to_string();
    let mut args = vec![seconds.as_str()];
    args.extend(activity.namespaces.iter().copied());
    run(machines, ssh, LOGS_SCRIPT, &args).await
}

/// The lines that a script printed before it finished or timed out.
struct ScriptOutput {
    lines: Vec<String>,
    is_complete: bool,
}

/// Starting a process blocks the thread, so dozens in a row would stall the clients that are measuring.
async fn take_turn() {
    static TURN: Mutex<()> = Mutex::const_new(());
    let _turn = TURN.lock().await;
    sleep(Duration::from_millis(1)).await;
}

async fn run(machines: &Machines<'_>, ssh: &Ssh, script: &str, args: &[&str]) -> ScriptOutput {
    take_turn().await;
    let deadline = machines.deadline;
    let (sender, lines) = mpsc::channel();
    let script = ssh
        .script(script, args)
        .label(format!("reading the state of {}", ssh.machine()))
        .timeout(deadline - Instant::now())
        .on_line(move |line| _ = sender.send(line.to_owned()));
    let result = timeout_at(deadline, script.run_async(machines.cancel)).await;
    // Do not log the error: it quotes the script's output, which may contain secrets.
    ScriptOutput {
        lines: lines.try_iter().collect(),
        is_complete: matches!(result, Ok(Ok(_))),
    }
}
