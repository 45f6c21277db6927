//! Builds the data for the HTML timeline.
//!
//! A [`Bar`] is one state over a period of time, a [`Row`] holds non-overlapping bars, and a
//! [`Lane`] groups the rows of one machine.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use quorate_diagnosis::RequestPath;
use quorate_model::event::{Event, EventKind, Pod, Ready, Silence};
use quorate_model::history::{History, Holders, Pause, Periods, between, idle, longest_break};
use quorate_model::text::time;
use quorate_model::{ClientId, Effect, MachineName, Moment, Owner, SiteAddress, State};
use serde::Serialize;

use crate::report::Summary;
use crate::report::applications::Application;
use crate::report::describe::shorten;
use crate::report::requests::Requests;
use crate::report::summary::Violation;

/// The CSS classes of a machine's rows, in display order.
const ORDER: [&str; 6] = ["machine", "node", "etcd", "api-server", "lease", "pod"];
/// In a row with more bars than this, short neighbors are merged.
const MAX_BARS: usize = 250;

/// A period on the timeline.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Bar {
    pub(super) from: Moment,
    pub(super) to: Moment,
    /// CSS classes.
    pub(super) class: String,
    /// The text on the bar.
    pub(super) label: String,
    /// The tooltip text, without times.
    pub(super) title: String,
}

/// A sequence of non-overlapping bars.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Row {
    pub(super) name: String,
    /// CSS class.
    pub(super) class: &'static str,
    pub(super) bars: Vec<Bar>,
}

/// The rows of one machine.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Lane {
    pub(super) name: MachineName,
    pub(super) rows: Vec<Row>,
}

/// Returns the rows for steps, restarts, faults and violations.
pub(super) fn overview(summary: &Summary, faults: &[Bar]) -> Vec<Row> {
    let steps = summary.steps.iter().filter_map(|step| {
        let from = step.start?;
        let duration = step.duration?;
        let name = format!("{} {}", step.step + 1, step.title);
        let title = format!("step {name}: {} after {}", step.outcome, time(duration));
        Some(Bar {
            from,
            to: from + duration,
            ..bar(step.outcome.as_str(), &name, title)
        })
    });
    let violations = summary.always.iter().filter_map(|always| {
        let Violation { begun, at, message } = always.violation.as_ref()?;
        let title = format!("{} was violated: {message}", always.invariant);
        Some(Bar {
            from: *begun,
            to: *at,
            ..bar("failed", &format!("violated: {}", always.invariant), title)
        })
    });
    let restarts = summary
        .steps
        .iter()
        .flat_map(|step| &step.restarts)
        .map(|restart| Bar {
            from: restart.start,
            to: restart.end,
            ..bar(
                "fault",
                &restart.to_string(),
                format!("restart of {restart}"),
            )
        });
    let mut rows = pack_rows("steps", "steps", steps);
    rows.extend(pack_rows("restarts", "faults", restarts));
    rows.extend(pack_rows("faults", "faults", faults.iter().cloned()));
    rows.extend(pack_rows("violations", "violations", violations));
    rows
}

/// Returns the rows at the top of the timeline, which show each client's availability.
pub(super) fn clients(summary: &Summary, history: &History, axis: &Range<Moment>) -> Vec<Row> {
    let mut rows = vec![client_row("API reads", &ClientId::API, history, axis)];
    let paths = RequestPath::of_clients(history);
    for app in [&ClientId::ApiWriter].into_iter().chain(
        history
            .clients
            .logs()
            .keys()
            .filter(|app| !app.always_runs()),
    ) {
        rows.push(client_row(&app.to_string(), app, history, axis));
        if let Some((_, path)) = paths.iter().find(|(client, _)| *client == app) {
            // Sites share their address and their ingress controller.
            let mut new = path_rows(path, history, axis);
            new.retain(|row| rows.iter().all(|shown| shown.name != row.name));
            rows.extend(new);
        }
    }
    rows.extend(volume_rows(history, axis));
    let others = summary.applications.iter().flat_map(application_rows);
    rows.extend(others.map(|row| Row {
        bars: clipped(row.bars, axis),
        ..row
    }));
    rows
}

/// Returns a row for the holder of a site's address, and one for the endpoints of each hop.
fn path_rows(path: &RequestPath<'_>, history: &History, axis: &Range<Moment>) -> Vec<Row> {
    let mut rows = Vec::new();
    if let (SiteAddress::External(address), [_, ..]) = (&path.site.address, &path.holders[..]) {
        let states = path.holders.iter().map(|(since, holder)| {
            let state = match holder {
                Some(machine) => bar(
                    "up leads",
                    machine,
                    format!("{machine} announces {address}"),
                ),
                None => bar("down", "none", format!("no machine announces {address}")),
            };
            (*since, state)
        });
        rows.push(state_row(format!("↳ holder of {address}"), states, axis));
    }
    for hop in &path.hops {
        let mut changes = hop.changes();
        let faults = history.injected_faults().map(|fault| fault.period());
        changes.extend(faults.flat_map(|period| [period.start, period.end]));
        changes.retain(|at| *at < axis.end);
        changes.sort_by(Moment::total_cmp);
        let states = changes.into_iter().map(|at| {
            let endpoints = hop.endpoints(at);
            let dead = endpoints.iter().filter(|pod| path.is_dead(pod, at)).count();
            let (class, label) = match (endpoints.len() - dead, dead) {
                (0, 0) => ("down", "none".to_owned()),
                (0, dead) => ("down", format!("{dead} dead")),
                (working, 0) => ("up", working.to_string()),
                (working, dead) => ("degraded", format!("{working} + {dead} dead")),
            };
            (
                at,
                bar(
                    class,
                    &label,
                    format!("endpoints of {}: {label}", hop.service),
                ),
            )
        });
        rows.push(state_row(
            format!("↳ endpoints of {}", hop.service),
            states,
            axis,
        ));
    }
    rows
}

/// Returns a row for the holder of each volume that changed nodes, or was on one that failed.
fn volume_rows(history: &History, axis: &Range<Moment>) -> Vec<Row> {
    let pods = history
        .first_snapshot
        .pods
        .iter()
        .chain(&history.latest_snapshot.pods);
    let claims: BTreeMap<&String, &String> = pods
        .flat_map(|pod| &pod.attachments)
        .map(|(claim, volume)| (volume, claim))
        .collect();
    let is_affected = |changes: &[Holders]| {
        let mut nodes = changes.iter().flat_map(|(_, nodes)| nodes);
        changes.len() > 1 || nodes.any(|node| history.machine_level_faults(node).next().is_some())
    };
    let rows = claims.into_iter().filter_map(|(volume, claim)| {
        let changes = history.attachments.changes(volume);
        let states = changes.iter().map(|(since, nodes)| {
            let holders = Vec::from_iter(nodes.iter().cloned()).join(" and ");
            let state = match nodes.len() {
                0 => bar(
                    "down",
                    "detached",
                    format!("no node has the volume {claim}"),
                ),
                _ => bar(
                    "up leads",
                    &holders,
                    format!("the volume {claim} is attached to {holders}"),
                ),
            };
            (*since, state)
        });
        is_affected(changes).then(|| state_row(format!("holder of volume {claim}"), states, axis))
    });
    rows.collect()
}

/// Builds a row from states that each last until the next one begins.
fn state_row(
    name: String,
    states: impl Iterator<Item = (Moment, Bar)>,
    axis: &Range<Moment>,
) -> Row {
    let mut bars: Vec<Bar> = Vec::new();
    for (from, state) in states {
        match bars.last_mut() {
            Some(last) if last.label == state.label => continue,
            Some(last) => last.to = from,
            None => {}
        }
        bars.push(Bar {
            from,
            to: axis.end,
            ..state
        });
    }
    Row {
        name,
        class: "app",
        bars: clipped(bars, axis),
    }
}

/// Builds a client's row. The row has no gaps, so "ok" is distinguishable from "not measured".
fn client_row(name: &str, client: &ClientId, history: &History, axis: &Range<Moment>) -> Row {
    let requests = history.clients.requests_of(client);
    let client_downtime = history.client_off_periods(client);
    let unmeasured = idle(requests, axis.start, axis.end)
        .into_iter()
        .filter(|gap| gap.end - gap.start > longest_break() || gap == axis);
    let outages = Pause::across(&client_downtime, requests, axis.start, axis.end);
    let down: Periods = outages
        .iter()
        .map(|outage| outage.start..outage.end)
        .collect();
    let failed = between(requests, axis.start, axis.end)
        .filter(|request| !request.ok && !down.overlaps(request.sent, request.sent));
    let states: [(&str, &str, Periods); 6] = [
        (
            "unmeasured",
            "pods moving back",
            client_downtime.intersection(&history.return_periods()),
        ),
        ("unmeasured", "machine off", client_downtime.clone()),
        ("unmeasured", "not measured", unmeasured.collect()),
        ("down", "down", down.clone()),
        (
            "degraded",
            "degraded",
            failed
                .map(|request| request.sent..request.sent + Duration::from_secs(1))
                .collect(),
        ),
        ("up", "ok", Periods::always()),
    ];
    let mut uncovered = Periods::from(axis.clone());
    let mut bars = Vec::new();
    for (class, label, periods) in states {
        for Range { start, end } in periods.intersection(&uncovered).iter() {
            bars.push(Bar {
                from: start,
                to: end,
                ..bar(
                    class,
                    label,
                    format!("{name}: {label} for {}", time(end - start)),
                )
            });
        }
        uncovered = uncovered.without(&periods);
    }
    bars.sort_by(|one, other| one.from.total_cmp(&other.from));
    Row {
        name: name.to_owned(),
        class: "app",
        bars,
    }
}

/// Clips bars to the axis, dropping those outside it.
pub(super) fn clipped(bars: Vec<Bar>, axis: &Range<Moment>) -> Vec<Bar> {
    let visible = bars
        .into_iter()
        .filter(|bar| bar.to >= axis.start && bar.from <= axis.end);
    visible
        .map(|bar| Bar {
            from: bar.from.max(axis.start),
            to: bar.to.min(axis.end),
            ..bar
        })
        .collect()
}

/// Returns rows for each client's lost writes and for split-brain periods.
fn application_rows(application: &Application) -> Vec<Row> {
    let mut rows = Vec::new();
    for client in &application.clients {
        let losses = application
            .read_back
            .iter()
            .flat_map(|read_back| &read_back.losses);
        let losses = losses
            .filter(|loss| loss.client == client.name)
            .map(|loss| {
                let title = format!("{}: {} acknowledged writes lost", loss.client, loss.writes);
                Bar {
                    from: loss.start,
                    to: loss.end,
                    ..bar("failed", &format!("{} lost", loss.writes), title)
                }
            });
        rows.extend(pack_rows(
            &format!("lost writes: {}", client.name),
            "app",
            losses,
        ));
    }
    let splits = application.split_brains.iter().map(|split| {
        let title = format!("{} both acknowledged writes", split.primaries.join(" and "));
        Bar {
            from: split.start,
            to: split.end,
            ..bar("failed", "split brain", title)
        }
    });
    rows.extend(pack_rows(
        &format!("primaries of {}", application.name),
        "app",
        splits,
    ));
    rows
}

/// Returns a bar for each fault, from injection until it ended, or until `end` if still active.
pub(super) fn faults(history: &History, end: Moment) -> Vec<Bar> {
    let faults = history.faults.iter().map(|fault| {
        let name = fault.action.describe(&fault.machine);
        let class = if fault.ended_at.is_some() {
            "fault"
        } else {
            "fault active"
        };
        let title = format!("{name}: {}", shorten(&fault.proof));
        Bar {
            from: fault.begun,
            to: fault.ended_at.unwrap_or(end),
            ..bar(class, &name, title)
        }
    });
    faults.collect()
}

/// Returns a bar for each outage of a client.
pub(super) fn outages(requests: &Requests, class: &str, label: &str) -> Vec<Bar> {
    let outages = requests.outages.iter().map(|outage| {
        let title = format!(
            "outage of {:.3} s, failed requests: {}",
            outage.duration().as_secs_f64(),
            outage.failed
        );
        Bar {
            from: outage.start,
            to: outage.end,
            ..bar(class, label, title)
        }
    });
    outages.collect()
}

/// Returns a lane for each machine, showing its state over time.
pub(super) fn lanes(events: &[Event], history: &History, axis: &Range<Moment>) -> Vec<Lane> {
    let end = axis.end;
    // The cluster's state is unknown after the observers stop.
    let observed = history
        .clients
        .api_reads()
        .last()
        .map_or(end, |request| request.done);
    let mut lanes: Vec<Lane> = history
        .power_states
        .keys()
        .map(|name| Lane {
            name: name.clone(),
            rows: Vec::new(),
        })
        .collect();
    // Some changes, such as a power-off, are recorded late, so sort by the time they occurred.
    let mut events: Vec<&Event> = events
        .iter()
        .filter(|event| event.at <= observed && changes_state(&event.kind))
        .collect();
    events.sort_by(|one, other| one.began().total_cmp(&other.began()));
    let (pods, others): (Vec<&Event>, Vec<&Event>) = events
        .into_iter()
        .partition(|event| matches!(event.kind, EventKind::Pod(_)));
    for lane in &mut lanes {
        lane.replay(&others, observed);
        lane.add_pods(&pods, &others, observed);
        lane.rows
            .sort_by_key(|row| ORDER.iter().position(|class| *class == row.class));
        for row in &mut lane.rows {
            row.bars = clipped(std::mem::take(&mut row.bars), axis);
            row.merge(end - axis.start);
        }
        lane.rows.retain(|row| !row.bars.is_empty());
    }
    lanes.retain(|lane| !lane.rows.is_empty());
    lanes
}

fn changes_state(what: &EventKind) -> bool {
    matches!(
        what,
        EventKind::Machine { .. }
            | EventKind::Fault { .. }
            | EventKind::Node { .. }
            | EventKind::Etcd(_)
            | EventKind::Readyz(_)
            | EventKind::ComponentLease { .. }
            | EventKind::VirtualIp { .. }
            | EventKind::Pod(_)
    )
}

impl Lane {
    /// Adds rows for the states that the sorted `events` lead to, until `end`.
    fn replay(&mut self, events: &[&Event], end: Moment) {
        let mut past = History::default();
        for (index, event) in events.iter().enumerate() {
            past.apply(event);
            let until = events.get(index + 1).map_or(end, |next| next.began());
            if until > event.began() {
                self.add(event.began(), until, &past);
            }
        }
    }

    /// Adds a row for each workload. Each is replayed alone, because there may be thousands.
    fn add_pods(&mut self, pods: &[&Event], others: &[&Event], end: Moment) {
        let mut power = others.to_vec();
        power.retain(|event| matches!(event.kind, EventKind::Machine { .. }));
        let mut by_owner = BTreeMap::new();
        for event in pods {
            if let EventKind::Pod(pod) = &event.kind
                && pod.is_on(&self.name)
            {
                let events = by_owner.entry(&pod.owner).or_insert_with(|| power.clone());
                events.push(event);
            }
        }
        for mut events in by_owner.into_values() {
            events.sort_by(|one, other| one.began().total_cmp(&other.began()));
            let mut alone = Self {
                name: self.name.clone(),
                rows: Vec::new(),
            };
            alone.replay(&events, end);
            alone.rows.retain(|row| row.class == "pod");
            self.rows.append(&mut alone.rows);
        }
    }

    /// Extends the rows with the machine's state between `from` and `to`.
    fn add(&mut self, from: Moment, to: Moment, history: &History) {
        for (class, name, bar) in states(history, &self.name) {
            let row = self
                .rows
                .iter()
                .position(|row| row.name == name)
                .unwrap_or_else(|| {
                    self.rows.push(Row {
                        name,
                        class,
                        bars: Vec::new(),
                    });
                    self.rows.len() - 1
                });
            let bars = &mut self.rows[row].bars;
            match bars.last_mut() {
                Some(last)
                    if last.to == from
                        && (&last.class, &last.label) == (&bar.class, &bar.label) =>
                {
                    last.to = to;
                }
                _ => bars.push(Bar { from, to, ..bar }),
            }
        }
    }
}

impl Row {
    /// In a row with too many bars, merges those that are too short to see.
    fn merge(&mut self, length: Duration) {
        if self.bars.len() <= MAX_BARS {
            return;
        }
        for bar in std::mem::take(&mut self.bars) {
            match self.bars.last_mut() {
                Some(last) if bar.to - last.from < length / 400 => {
                    let title = format!("multiple changes, ending with: {}", bar.title);
                    *last = Bar {
                        from: last.from,
                        label: String::new(),
                        title,
                        ..bar
                    };
                }
                _ => self.bars.push(bar),
            }
        }
    }
}

/// Returns the current state of a machine and its components as `(row class, row name, bar)`. The
/// caller sets the bars' times.
fn states(history: &History, machine: &MachineName) -> Vec<(&'static str, String, Bar)> {
    let mut states = Vec::new();
    let mut add = |class, name: &str, bar: Option<Bar>| {
        states.extend(bar.map(|bar| (class, name.to_owned(), bar)));
    };
    let reported = |bar| Some(as_reported(bar, history, machine));
    add("machine", "machine", machine_bar(history, machine));
    add(
        "node",
        "node",
        node_bar(history, machine).and_then(reported),
    );
    add("etcd", "etcd", etcd_bar(history, machine));
    add("api-server", "API server", api_server_bar(history, machine));
    add("lease", "virtual IP", address_bar(history, machine));
    for (component, leader) in history.leases.leaders() {
        if leader == machine {
            let title = format!("{component} on {machine} is the leader");
            add(
                "lease",
                component,
                reported(bar("up leads", "leader", title)),
            );
        }
    }
    for (owner, pod) in pods_by_owner(history, machine) {
        let name = format!("pod of {owner}");
        add("pod", &name, reported(pod_bar(pod, machine)));
    }
    states
}

/// Marks a healthy status as outdated if the machine is not running. The API server keeps serving
/// the last status that it received.
fn as_reported(reported: Bar, history: &History, machine: &MachineName) -> Bar {
    match history.power_states.get(machine) {
        Some(state) if *state != State::Running && reported.class.starts_with("up") => {
            let Bar { label, title, .. } = reported;
            let title = format!("{title} according to the API, but the machine is {state}");
            bar("outdated", &format!("{label}?"), title)
        }
        _ => reported,
    }
}

fn machine_bar(history: &History, machine: &MachineName) -> Option<Bar> {
    let network_state = history
        .active_faults(machine)
        .flat_map(|fault| &fault.action.effects)
        .find_map(|effect| match effect {
            Effect::Unplugged => Some("isolated"),
            Effect::Partitioned(_) => Some("partitioned"),
            _ => None,
        });
    let (class, label) = match (history.power_states.get(machine)?, network_state) {
        (State::Running, Some(label)) => ("isolated", label),
        (State::Running, None) => ("up", "running"),
        (State::Paused, _) => ("paused", "paused"),
        (State::Stopped, _) => ("down", "stopped"),
        (State::Absent, _) => ("down", "absent"),
    };
    Some(bar(class, label, format!("machine {machine} is {label}")))
}

fn node_bar(history: &History, machine: &MachineName) -> Option<Bar> {
    let node = history.nodes.get(machine)?;
    let (class, label) = match node.ready {
        Ready::Absent => return None,
        Ready::True => ("up", "Ready"),
        Ready::False | Ready::Unknown => ("down", "NotReady"),
    };
    let title = format!("node {machine} is {label} ({})", node.reason);
    Some(bar(class, label, title))
}

fn etcd_bar(history: &History, machine: &MachineName) -> Option<Bar> {
    let etcd = history.etcd.statuses().get(machine)?;
    let leads = etcd.member.is_some() && etcd.member == etcd.leader;
    let (class, label) = if etcd.healthy && leads {
        ("up leads", "leader")
    } else if etcd.healthy {
        ("up", "follower")
    } else if etcd.silence == Some(Silence::Unreachable) {
        ("down", "unreachable")
    } else {
        ("down", "not healthy")
    };
    let title = format!("etcd on {machine}: {label}");
    Some(bar(class, label, with_error(title, etcd.error.as_deref())))
}

fn api_server_bar(history: &History, machine: &MachineName) -> Option<Bar> {
    let server = history.api_server_readiness.get(machine)?;
    let (class, label) = if server.ready {
        ("up", "ready")
    } else {
        ("down", "not ready")
    };
    let title = format!("API server on {machine}: {label}");
    Some(bar(
        class,
        label,
        with_error(title, server.error.as_deref()),
    ))
}

fn with_error(title: String, error: Option<&str>) -> String {
    match error {
        Some(error) => format!("{title} ({})", shorten(error)),
        None => title,
    }
}

fn address_bar(history: &History, machine: &MachineName) -> Option<Bar> {
    let is_held =
        **history.holds_virtual_ip.get(machine)? && history.halted_state(machine).is_none();
    let title = format!("{machine} holds the virtual IP");
    is_held.then(|| bar("up leads", "holder", title))
}

/// Returns one pod per owner, preferring a ready one. A terminating pod and its replacement briefly
/// coexist.
fn pods_by_owner<'a>(history: &'a History, machine: &MachineName) -> BTreeMap<&'a Owner, &'a Pod> {
    let mut pods = BTreeMap::new();
    for pod in history.pods.current().values() {
        // Omit infrastructure pods, whose rows would crowd out the applications.
        let is_infrastructure =
            ["quorate-observer", "kube-proxy"].contains(&pod.owner.name.as_str());
        if !pod.is_on(machine) || is_infrastructure {
            continue;
        }
        let best = pods.entry(&pod.owner).or_insert(pod);
        if pod.ready && !pod.terminating {
            *best = pod;
        }
    }
    pods
}

fn pod_bar(pod: &Pod, machine: &MachineName) -> Bar {
    let (class, label) = match pod.phase.as_str() {
        _ if pod.terminating => ("down", "terminating"),
        _ if pod.ready => ("up", "ready"),
        "Running" => ("down", "not ready"),
        phase => ("down", phase),
    };
    let title = format!("pod of {} on {machine}: {label}", pod.owner);
    bar(class, label, title)
}

fn bar(class: &str, label: &str, title: String) -> Bar {
    Bar {
        from: Moment::START,
        to: Moment::START,
        class: class.to_owned(),
        label: label.to_owned(),
        title,
    }
}

/// Packs bars into as few rows as possible. Only the first row is named.
fn pack_rows(name: &str, class: &'static str, bars: impl IntoIterator<Item = Bar>) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for bar in bars {
        // Times are rounded, so a step may appear to start before the previous one ended.
        let is_free = |row: &&mut Row| {
            row.bars
                .last()
                .is_none_or(|last| last.to <= bar.from + Duration::from_millis(1))
        };
        match rows.iter_mut().find(is_free) {
            Some(row) => row.bars.push(bar),
            None => {
                let name = if rows.is_empty() {
                    name.to_owned()
                } else {
                    String::new()
                };
                rows.push(Row {
                    name,
                    class,
                    bars: vec![bar],
                });
            }
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use quorate_model::event::Phase;
    use quorate_steps::fault::testing::action;

    use super::*;
    use crate::report::testing;
    use crate::report::testing::LogBuilder;

    /// Returns a machine's bars as `(row, start, end, label)`.
    fn bars(events: &[Event], machine: &str) -> Vec<(String, f64, f64, String)> {
        let summary = Summary::of(events);
        let history = History::from_events(events);
        let lanes = lanes(events, &history, &(Moment::START..summary.run.last_event()));
        let lane = lanes.into_iter().find(|lane| lane.name == machine).unwrap();
        let bars = |row: Row| {
            row.bars.into_iter().map(move |bar| {
                (
                    row.name.clone(),
                    bar.from.since_start(),
                    bar.to.since_start(),
                    bar.label,
                )
            })
        };
        lane.rows.into_iter().flat_map(bars).collect()
    }

    fn expect(log: LogBuilder, machine: &str, expected: &[(&str, f64, f64, &str)]) {
        let expected: Vec<_> = expected
            .iter()
            .map(|(row, from, to, label)| ((*row).to_owned(), *from, *to, (*label).to_owned()))
            .collect();
        assert_eq!(bars(&log.finish(), machine), expected);
    }

    #[test]
    fn lanes_mark_ready_status_of_a_killed_master_as_outdated() {
        let bars = bars(&testing::passed(), "master2");
        let row = |name: &str| -> Vec<(u32, &str)> {
            bars.iter()
                .filter(|bar| bar.0 == name)
                .map(|bar| (bar.1.round() as u32, bar.3.as_str()))
                .collect()
        };
        assert_eq!(
            row("machine"),
            [(701, "running"), (818, "stopped"), (926, "running")]
        );
        assert!(row("node").contains(&(818, "Ready?")), "{:?}", row("node"));
    }

    #[test]
    fn lanes_show_one_leader_at_a_time() {
        let log = || {
            let mut log = LogBuilder::new("leader");
            for machine in ["m1", "m2"] {
                log.machine(0.5, machine, State::Running);
            }
            for (at, machine) in [(2.0, Some("m1")), (7.0, Some("m2")), (9.0, None)] {
                let component = "kube-scheduler".to_owned();
                let holder = machine.unwrap_or_default().to_owned();
                let machine = machine.map(Into::into);
                log.add(
                    at,
                    EventKind::ComponentLease {
                        component,
                        machine,
                        holder,
                        transitions: 1,
                        acquired: None,
                    },
                );
            }
            log.end(10.0, quorate_model::event::Verdict::Passed, "");
            log
        };
        expect(
            log(),
            "m1",
            &[
                ("machine", 0.5, 10.0, "running"),
                ("kube-scheduler", 2.0, 7.0, "leader"),
            ],
        );
        expect(
            log(),
            "m2",
            &[
                ("machine", 0.5, 10.0, "running"),
                ("kube-scheduler", 7.0, 9.0, "leader"),
            ],
        );
    }

    #[test]
    fn lanes_show_isolation_until_the_revert() {
        let mut log = LogBuilder::new("isolated");
        log.machine(1.0, "m1", State::Running);
        log.fault(2.0, action("isolate"), "m1");
        log.fault(4.0, action("restore"), "m1");
        log.fault(5.0, action("isolate"), "m1");
        log.machine(6.0, "m1", State::Stopped);
        log.end(9.0, quorate_model::event::Verdict::Passed, "");
        let states = [
            (1.0, 2.0, "running"),
            (2.0, 4.0, "isolated"),
            (4.0, 5.0, "running"),
        ];
        let states = states
            .into_iter()
            .chain([(5.0, 6.0, "isolated"), (6.0, 9.0, "stopped")]);
        expect(
            log,
            "m1",
            &states
                .map(|(from, to, label)| ("machine", from, to, label))
                .collect::<Vec<_>>(),
        );
    }

    #[test]
    fn lanes_end_when_the_observers_stop() {
        let mut log = LogBuilder::new("observed");
        log.machine(1.0, "m1", State::Running);
        log.node(2.0, "m1", Ready::True);
        log.sample(8.0, true, 4.0);
        log.work(&testing::work(
            Phase::CleanUp,
            "remove the machines",
            8.2,
            10.0,
        ));
        log.machine(9.0, "m1", State::Absent);
        expect(
            log,
            "m1",
            &[
                ("machine", 1.0, 8.0, "running"),
                ("node", 2.0, 8.0, "Ready"),
            ],
        );
    }

    #[test]
    fn lanes_keep_the_new_pod_when_the_old_one_ends() {
        let mut log = LogBuilder::new("pods");
        log.machine(0.5, "m1", State::Running);
        for (at, pod, phase, ready) in [
            (1.0, "old", "Running", true),
            (2.0, "new", "Running", true),
            (3.0, "old", "absent", false),
        ] {
            let owner = "sh-cgi".into();
            let pod = pod.to_owned();
            let phase = phase.to_owned();
            let node = Some("m1".into());
            log.add(
                at,
                EventKind::Pod(Pod {
                    owner,
                    pod: pod.into(),
                    node,
                    phase,
                    ready,
                    terminating: false,
                    address: None,
                    started: None,
                    first_started: None,
                    restart_policy: Default::default(),
                    reports_readiness: false,
                    uid: String::new(),
                }),
            );
        }
        log.end(9.0, quorate_model::event::Verdict::Passed, "");
        expect(
            log,
            "m1",
            &[
                ("machine", 0.5, 9.0, "running"),
                ("pod of sh-cgi", 1.0, 9.0, "ready"),
            ],
        );
    }

    #[test]
    fn merge_combines_short_bars_without_gaps() {
        let bars = (0..10_000).map(|n| Bar {
            from: Moment::from_secs(f64::from(n) / 100.0),
            to: Moment::from_secs(f64::from(n + 1) / 100.0),
            ..bar("", "", String::new())
        });
        let mut row = Row {
            name: String::new(),
            class: "node",
            bars: bars.collect(),
        };
        row.merge(Duration::from_secs(100));
        assert!(row.bars.len() < 500, "{}", row.bars.len());
        assert!(
            row.bars
                .array_windows()
                .all(|[bar, next]| bar.to == next.from)
        );
        assert_eq!(
            (row.bars[0].from, row.bars.last().unwrap().to),
            (Moment::START, Moment::from_secs(100.0))
        );
    }

    #[test]
    fn stack_puts_overlapping_bars_in_separate_rows() {
        let bars = [(0.0, 5.0), (1.0, 2.0), (2.0, 3.0), (5.0, 6.0)];
        let rows = pack_rows(
            "work",
            "work",
            bars.map(|(from, to)| Bar {
                from: Moment::from_secs(from),
                to: Moment::from_secs(to),
                ..bar("", "", String::new())
            }),
        );
        assert_eq!(
            rows.iter()
                .map(|row| (row.name.as_str(), row.bars.len()))
                .collect::<Vec<_>>(),
            [("work", 2), ("", 2)]
        );
    }

    #[test]
    fn idle_client_is_shown_as_not_measured() {
        let mut log = LogBuilder::new("gap");
        for tick in (0..=40).chain(80..=120) {
            log.sample(f64::from(tick) / 4.0, !(20..28).contains(&tick), 0.0);
        }
        let history = History::from_events(&log.finish());
        let rows = clients(
            &Summary::default(),
            &history,
            &(Moment::from_secs(2.0)..Moment::from_secs(30.0)),
        );
        let labels =
            |row: usize| Vec::from_iter(rows[row].bars.iter().map(|bar| bar.label.as_str()));
        assert_eq!(labels(0), ["ok", "down", "ok", "not measured", "ok"]);
        assert_eq!(labels(1), ["not measured"]);
    }
}
