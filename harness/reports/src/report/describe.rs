//! Renders events as single lines, such as `node master2 is NotReady (NodeStatusUnknown)`.
//!
//! The terminal, the reports and `quorate logs` all use these descriptions.

use std::collections::{BTreeMap, HashMap};
use std::mem::{Discriminant, discriminant};
use std::time::Duration;

use quorate_model::event::{
    Etcd, EtcdHash, Event, EventKind, ProbeResult, Provider, Ready, Readyz, Silence, StreamState,
    WritesAudit,
};
use quorate_model::history::History;
use quorate_model::output::without_number;
use quorate_model::text::{member, time};
use quorate_model::{Evaluation, MachineName, Moment};
use serde::Serialize;

use super::formatting::label;
use super::span::{Outcome, title};
use super::summary::Summary;

/// The number of events preceding a failure that [`highlights`] includes.
const EVENTS_BEFORE_FAILURE: usize = 8;

/// Describes events, suppressing repeated reports of the same state.
#[derive(Debug, Default)]
pub(super) struct Describer {
    /// Maps etcd member IDs to machine names.
    members: BTreeMap<String, MachineName>,
    /// The last reported state, keyed by event kind and subject.
    reported: HashMap<(Discriminant<EventKind>, String), Option<String>>,
}

/// An event as a line of text.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct EventLine {
    /// The time of the event.
    pub(super) at: Moment,
    /// The CSS class. Empty for observed changes in the cluster.
    pub(super) class: &'static str,
    /// The description.
    pub(super) text: String,
}

impl EventLine {
    /// Returns true if the line describes an observed change in the cluster.
    pub(super) fn is_observed_change(&self) -> bool {
        self.class.is_empty()
    }
}

/// Returns a line for each notable event, step and API outage, in chronological order.
pub(super) fn event_lines(events: &[Event], summary: &Summary) -> Vec<EventLine> {
    let mut describer = Describer {
        members: History::from_events(events).etcd.machines_by_id().clone(),
        ..Describer::default()
    };
    // The kubeconfig is useful only while the machines exist.
    let relevant_events = events
        .iter()
        .filter(|event| !matches!(event.kind, EventKind::Kubeconfig { .. }));
    let line = |event: &Event| {
        Some(EventLine {
            at: event.began(),
            class: class(&event.kind),
            text: describer.describe_change(event)?,
        })
    };
    let mut lines: Vec<EventLine> = relevant_events.filter_map(line).collect();
    lines.extend(summary.steps.iter().filter_map(|step| {
        let text = format!("{} starts", label(Some(step.step), None, &step.title));
        Some(EventLine {
            at: step.start?,
            class: "step",
            text,
        })
    }));
    lines.extend(
        summary
            .spans
            .iter()
            .filter(|span| span.outcome != Outcome::Passed)
            .filter_map(|span| {
                let name = label(span.step, span.machine.as_ref(), &span.title);
                let message = span
                    .message
                    .as_ref()
                    .map_or_default(|message| format!(": {message}"));
                Some(EventLine {
                    at: span.end?,
                    class: "step failed",
                    text: format!("{name}: {}{message}", span.outcome),
                })
            }),
    );
    let outages = summary.api.iter().flat_map(|api| &api.outages);
    lines.extend(outages.map(|outage| {
        let text = format!("the API was unavailable for {}", time(outage.duration()));
        EventLine {
            at: outage.start,
            class: "outage",
            text,
        }
    }));
    lines.sort_by(|one, other| one.at.total_cmp(&other.at));
    lines
}

/// Returns the faults, problems and notes of a run, plus the last events before a failure.
pub(super) fn highlights(events: &[Event], summary: &Summary) -> Vec<EventLine> {
    let mut lines = event_lines(events, summary);
    lines.retain(|line| !line.class.starts_with("step"));
    let failure = summary.failure.as_ref().map_or(0, |failure| {
        lines.partition_point(|line| line.at <= failure.at)
    });
    let last = failure.saturating_sub(EVENTS_BEFORE_FAILURE)..failure;
    let is_important = |line: &EventLine| !line.is_observed_change() && line.class != "outage";
    let listed = lines
        .into_iter()
        .enumerate()
        .filter(|(index, line)| is_important(line) || last.contains(index));
    listed.map(|(_, line)| line).collect()
}

fn class(what: &EventKind) -> &'static str {
    match what {
        EventKind::Fault { action, .. } if action.reverts() => "revert",
        EventKind::Fault { .. } => "fault",
        EventKind::Violation { .. } | EventKind::Unexplained { .. } | EventKind::Crash(_) => {
            "failed"
        }
        EventKind::Selection { .. }
        | EventKind::Notice { .. }
        | EventKind::Caveat { .. }
        | EventKind::Gap(_)
        | EventKind::Stall { .. } => "note",
        _ => "",
    }
}

impl Describer {
    /// Describes an event, or returns `None` if it is routine or repeats its subject's last state.
    pub(super) fn describe_change(&mut self, event: &Event) -> Option<String> {
        let what = &event.kind;
        if let EventKind::Etcd(Etcd {
            machine,
            member: Some(member),
            ..
        }) = what
        {
            self.members.insert(member.clone(), machine.clone());
        }
        let text = self.describe(what);
        let (subject, state) = match what {
            EventKind::Etcd(Etcd { machine, .. })
            | EventKind::Readyz(Readyz { machine, .. })
            | EventKind::VirtualIp { machine, .. } => (machine.to_string(), text.clone()),
            EventKind::ProbeResult(test) => (test.id.clone(), text.clone()),
            EventKind::Unsent { client, .. } => (client.to_string(), text.clone()),
            // One error usually interrupts all watches and recurs on every reconnection attempt.
            EventKind::Watch {
                connected, error, ..
            } => (
                String::new(),
                (!connected).then(|| error.clone().unwrap_or_default()),
            ),
            _ => return text,
        };
        let before = self
            .reported
            .insert((discriminant(what), subject), state.clone());
        if before != Some(state) { text } else { None }
    }

    /// Describes an event, or returns `None` if it is routine.
    pub(super) fn describe(&self, what: &EventKind) -> Option<String> {
        Some(match what {
            EventKind::Provider(Provider { name, reason }) => format!("using {name}: {reason}"),
            EventKind::Artifact(artifact) => {
                format!(
                    "using {} {} from {}",
                    artifact.name, artifact.version, artifact.source
                )
            }
            EventKind::Kubeconfig { path } => {
                format!("to use the cluster, run: kubectl --kubeconfig {path} get nodes")
            }
            EventKind::Machine { machine, state, .. } => format!("machine {machine} is {state}"),
            EventKind::VirtualIp { machine, held } => {
                let has = if *held { "holds" } else { "does not hold" };
                format!("{machine} {has} the virtual IP")
            }
            EventKind::StandIn { client } => format!("the thresholds of `sites` apply to {client}"),
            EventKind::Site { site, .. } => format!("probing {}: {}", site.entry, site.url()),
            EventKind::AddressHolder { address, machine } => {
                let machine = machine.as_deref().unwrap_or("no machine");
                format!("{machine} announces {address}")
            }
            EventKind::Fault {
                action,
                machine,
                reverted,
                ..
            } => {
                let kind = if action.reverts() { "revert" } else { "fault" };
                match &action.subject {
                    // A custom fault's YAML key is `fault`, which would repeat the prefix.
                    Some(name) if action.name == "fault" => format!("{kind}: {name} on {machine}"),
                    _ => format!("{kind}: {}", title(action, machine, reverted)),
                }
            }
            EventKind::Selection {
                rule,
                name,
                machines,
                why,
                ..
            } => {
                let name = name.as_deref().unwrap_or(rule.as_str());
                format!("selected {} as {name}: {why}", machines.join(", "))
            }
            EventKind::Node {
                node,
                ready,
                reason,
                ..
            } => match ready {
                Ready::True => format!("node {node} is Ready"),
                Ready::Absent => format!("node {node} does not exist"),
                Ready::False | Ready::Unknown => format!("node {node} is NotReady ({reason})"),
            },
            EventKind::Attachments { node, volumes } => {
                format!("volumes attached to {node}: {}", volumes.len())
            }
            EventKind::DaemonSet {
                name,
                exists: false,
                ..
            } => format!("DaemonSet {name} does not exist"),
            EventKind::DaemonSet {
                name,
                desired,
                ready,
                ..
            } => {
                format!("DaemonSet {name}: {ready} of {desired} pods ready")
            }
            EventKind::ComponentLease {
                component,
                machine: Some(machine),
                ..
            } => {
                format!("{component} on {machine} is the leader")
            }
            EventKind::ComponentLease { component, .. } => format!("{component} has no leader"),
            EventKind::Lease { lease, holder } => match holder {
                Some(holder) => format!("{holder} holds the Lease {lease}"),
                None => format!("the Lease {lease} has no holder"),
            },
            EventKind::Exit(exit) => exit.to_string(),
            EventKind::Etcd(etcd) => self.describe_etcd(etcd),
            EventKind::EtcdHash(hash) => describe_hash(hash)?,
            EventKind::Readyz(server) => describe_api_server(server),
            EventKind::Watch {
                of,
                connected: false,
                error,
            } => format!("the watch on {of} was interrupted{}", error_suffix(error)),
            EventKind::Stream {
                state, gap, error, ..
            } => describe_stream(*state, *gap, error)?,
            EventKind::WritesAudit(audit) => describe_audit(audit),
            EventKind::ProbeResult(test) => describe_test(test),
            EventKind::Unsent { client, unknown } => {
                format!(
                    "could not send a request for {client}: {}",
                    shorten(&unknown.reason)
                )
            }
            EventKind::Stall { from, to } => format!(
                "note: Quorate was stalled by the host for {}",
                time(*to - *from)
            ),
            EventKind::Violation { invariant, .. } => format!("violated: {invariant}"),
            EventKind::Notice { message } | EventKind::Caveat { message } => {
                format!("note: {message}")
            }
            EventKind::Unexplained { message, .. } => format!("unexpected: {message}"),
            EventKind::Gap(gap) if gap.is_open() => {
                format!("not covered, so the run cannot pass: {gap}")
            }
            EventKind::Gap(gap) => format!("accepted: {gap}"),
            EventKind::Crash(crash) => crash.to_string(),
            EventKind::Warning {
                object,
                reason,
                message,
                ..
            } => format!("{} {}: {reason}: {message}", object.kind, object.name),
            _ => return None,
        })
    }

    fn describe_etcd(&self, etcd: &Etcd) -> String {
        let machine = &etcd.machine;
        if !etcd.healthy {
            if etcd.silence == Some(Silence::Unreachable) {
                return format!(
                    "etcd on {machine} is unreachable{}",
                    error_suffix(&etcd.error)
                );
            }
            let error = etcd
                .error
                .as_ref()
                .map(|error| member::named(error, &self.members));
            return format!("etcd on {machine} is not healthy{}", error_suffix(&error));
        }
        let Some(leader) = &etcd.leader else {
            return format!("etcd on {machine} is healthy");
        };
        match self.members.get(leader) {
            Some(leader) if leader == machine => format!("etcd on {machine} is the leader"),
            Some(leader) => format!("etcd on {machine} follows {leader}"),
            None => format!("etcd on {machine} follows an unknown member"),
        }
    }
}

/// Describes a hash mismatch between etcd members. Returns `None` if all hashes are equal.
fn describe_hash(
    EtcdHash {
        revision, hashes, ..
    }: &EtcdHash,
) -> Option<String> {
    let first = hashes.values().next()?;
    let differ = hashes.values().any(|hash| hash != first);
    differ.then(|| format!("etcd members have different data at revision {revision}"))
}

fn describe_api_server(server: &Readyz) -> String {
    let subject = format!("the API server on {}", server.machine);
    if server.ready {
        format!("{subject} is ready")
    } else {
        format!("{subject} is not ready{}", error_suffix(&server.error))
    }
}

fn describe_stream(state: StreamState, gap: Duration, error: &Option<String>) -> Option<String> {
    let change = match state {
        StreamState::Delivering if !gap.is_zero() => format!("resumed after {}", time(gap)),
        StreamState::Stalled => "stalled".to_owned(),
        StreamState::Cut => format!("was interrupted{}", error_suffix(error)),
        _ => return None,
    };
    Some(format!("the watch on API writes {change}"))
}

fn describe_audit(audit: &WritesAudit) -> String {
    if let Some(of) = &audit.of {
        return format!(
            "read back {} acknowledged writes to {of}: {} lost",
            audit.acknowledged, audit.lost
        );
    }
    let leftover = match audit.leftover {
        0 => String::new(),
        leftover => format!(", {leftover} newer than the restored snapshot"),
    };
    format!(
        "read back {} acknowledged API writes from {}: {} lost, {} out of order{leftover}",
        audit.acknowledged, audit.server, audit.lost, audit.out_of_order
    )
}

fn describe_test(test: &ProbeResult) -> String {
    let check = &test.check;
    match &test.evaluation {
        Evaluation::True => check.clone(),
        Evaluation::False(mismatch) => format!("not {check}: {}", mismatch.reason),
        Evaluation::Unknown(unknown) => format!("cannot evaluate `{check}`: {}", unknown.reason),
    }
}

/// Formats an optional error as a `: message` suffix.
fn error_suffix(error: &Option<String>) -> String {
    match error {
        Some(error) => format!(": {}", shorten(error)),
        None => String::new(),
    }
}

/// Strips the wrappers that client libraries add to an error message.
pub(super) fn shorten(error: &str) -> String {
    const PREFIXES: [&str; 5] = [
        "failed to start watching object: ",
        "failed to perform initial object list: ",
        "ServiceError: ",
        "client error (Connect): ",
        "client error (SendRequest): ",
    ];
    const SUFFIXES: [&str; 2] = [" (Status {", ": https://docs.rs/"];
    let end = SUFFIXES
        .iter()
        .filter_map(|suffix| error.find(suffix))
        .min()
        .unwrap_or(error.len());
    let mut error = error[..end].to_owned();
    for prefix in PREFIXES {
        error = error.replace(prefix, "");
    }
    without_number(&error)
}

#[cfg(test)]
mod tests {
    use quorate_model::event::Verdict;

    use super::*;
    use crate::report::testing;
    use crate::report::testing::LogBuilder;

    fn texts(lines: Vec<EventLine>) -> Vec<String> {
        lines
            .into_iter()
            .map(|line| format!("{:.1} {}", line.at.since_start(), line.text))
            .collect()
    }

    fn described(log: LogBuilder) -> Vec<String> {
        let events = log.finish();
        texts(event_lines(&events, &Summary::of(&events)))
    }

    #[test]
    fn highlights_include_faults_and_events_before_failure() {
        let of = |events: &[Event]| texts(highlights(events, &Summary::of(events)));
        assert_eq!(
            of(&testing::passed()),
            ["817.3 fault: kill master2", "915.4 revert: start master2"]
        );
        let failed = of(&testing::failed());
        for event in ["103.1 fault: stop-service etcd on master2", "103.3 "] {
            assert!(
                failed.iter().any(|line| line.starts_with(event)),
                "{event} is not in {failed:?}"
            );
        }
    }

    #[test]
    fn event_lines_include_steps_and_failed_tasks() {
        let mut log = LogBuilder::new("steps");
        log.step(0, "hold for 5s", (1.0, 6.0), Verdict::Passed, "");
        log.step(
            1,
            "kill master2",
            (6.0, 7.0),
            Verdict::Error,
            "no such container",
        );
        let expected = [
            "1.0 step 1  hold for 5s starts",
            "6.0 step 2  kill master2 starts",
        ];
        let error = "7.0 step 2  kill master2: error: no such container";
        assert_eq!(described(log), [&expected[..], &[error]].concat());
    }

    #[test]
    fn watch_error_is_reported_once() {
        let mut log = LogBuilder::new("cuts");
        for at in [54.0, 55.0] {
            log.watch(
                at,
                "nodes",
                Some("failed to start watching object: ServiceError: refused"),
            );
            log.watch(
                at,
                "pods",
                Some("failed to start watching object: ServiceError: refused"),
            );
        }
        log.watch(70.0, "pods", Some("another reason"));
        log.watch(80.0, "pods", None);
        log.watch(90.0, "pods", Some("another reason"));
        insta::assert_snapshot!(described(log).join("\n"), @"
        54.0 the watch on nodes was interrupted: refused
        70.0 the watch on pods was interrupted: another reason
        90.0 the watch on pods was interrupted: another reason
        ");
    }

    #[test]
    fn virtual_ip_is_reported_only_when_it_moves() {
        let mut log = LogBuilder::new("moves");
        for (at, machine, held) in [
            (1.0, "lb1", true),
            (2.0, "lb1", true),
            (3.0, "lb2", true),
            (3.1, "lb1", false),
        ] {
            log.add(
                at,
                EventKind::VirtualIp {
                    machine: machine.into(),
                    held,
                },
            );
        }
        insta::assert_snapshot!(described(log).join("\n"), @"
        1.0 lb1 holds the virtual IP
        3.0 lb2 holds the virtual IP
        3.1 lb1 does not hold the virtual IP
        ");
    }

    #[test]
    fn etcd_members_are_named_after_their_machines() {
        let mut log = LogBuilder::new("members");
        log.etcd(1.0, "master1", "a1", "a1");
        log.etcd(1.1, "master2", "b2", "a1");
        log.etcd(1.2, "master2", "b2", "c3");
        let machine = "master2".into();
        let member = Some("b2".to_owned());
        let leader = member.clone();
        let error = Some("memberID:161 alarm:NOSPACE ".to_owned());
        let alarms = vec!["NOSPACE".to_owned()];
        log.add(
            2.0,
            EventKind::Etcd(Etcd {
                machine,
                member,
                leader,
                alarms,
                error,
                ..Etcd::default()
            }),
        );
        insta::assert_snapshot!(described(log).join("\n"), @"
        1.0 etcd on master1 is the leader
        1.1 etcd on master2 follows master1
        1.2 etcd on master2 follows an unknown member
        2.0 etcd on master2 is not healthy: alarm NOSPACE of master1
        ");
    }

    #[test]
    fn shorten_strips_client_library_wrappers() {
        for (error, short) in [
            (
                "ServiceError: client error (SendRequest): peer closed: https://docs.rs/rustls/latest/x.html#eof",
                "peer closed",
            ),
            (
                "ApiError: too old resource version: 530 (539): Expired (Status { status: Some(Failure), code: 410 })",
                "ApiError: too old resource version: 530 (539): Expired",
            ),
            (
                "the container exited with 137",
                "the container exited with 137",
            ),
        ] {
            assert_eq!(shorten(error), short);
        }
    }
}
