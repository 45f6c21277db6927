//! The live view of the cluster: a table of machines, the active faults, and a timeline lane for
//! each client. Colors carry no information that the text lacks.

use std::time::Duration;

use quorate_model::event::Ready;
use quorate_model::history::{History, Outage, Request, between};
use quorate_model::text::time;
use quorate_model::text::whole_seconds;
use quorate_model::{App, Cluster, Moment, Probe, output, secret};
use ratatui::style::{Color, Stylize};
use ratatui::text::{Line, Span};

/// How many seconds a lane can show.
const LANE_SECONDS: usize = 200;
/// How long a client or watch may be silent before its state is shown as uncertain.
const SILENCE: Duration = Duration::from_secs(2);
/// The width of the client state column.
const STATE_WIDTH: usize = 20;

const ALL_OK: char = '_';
const SOME_FAILED: char = 'x';
const ALL_FAILED: char = '#';
const NO_DATA: char = ' ';

#[derive(Debug, Default)]
pub(crate) struct View {
    machines: Vec<MachineRow>,
    faults: Vec<String>,
    lanes: Vec<Lane>,
}

/// A table cell's text, and whether the state is healthy.
type Cell = (String, bool);

#[derive(Debug)]
struct MachineRow([Cell; 6]);

#[derive(Debug)]
struct Lane {
    name: String,
    /// One character per second, oldest first.
    marks: Vec<char>,
    state: Cell,
}

impl View {
    pub(crate) fn of(cluster: &Cluster, history: &History) -> Self {
        let active = history.injected().filter(|fault| fault.over.is_none());
        let faults = active.map(|fault| {
            format!(
                "{} ({})",
                sanitize(&fault.verb.describe(&fault.machine)),
                whole_seconds(history.now - fault.begun)
            )
        });
        let default_clients = [App::API, App::ApiWriter];
        let clients = default_clients.iter().chain(history.apps.keys());
        Self {
            machines: cluster
                .machines
                .keys()
                .map(|name| MachineRow::of(name.as_str(), history))
                .collect(),
            faults: faults.collect(),
            lanes: clients.map(|client| Lane::of(client, history)).collect(),
        }
    }

    /// Renders the view in at most `height` rows. If not everything fits, unhealthy rows come
    /// first.
    pub(crate) fn lines(&self, width: usize, height: usize) -> Vec<Line<'static>> {
        let rows = height.saturating_sub(3);
        let for_machines = self
            .machines
            .len()
            .min(rows - self.lanes.len().min(rows / 2));
        let names = self
            .machines
            .iter()
            .map(|row| row.0[0].0.len())
            .fold(8, usize::max)
            + 2;
        let header = [
            "MACHINE",
            "POWER",
            "NODE",
            "ETCD",
            "API SERVER",
            "LEADER OF",
        ]
        .map(|title| (title.to_owned(), true));
        let mut lines = vec![MachineRow(header).line(names).bold()];
        lines.extend(fit_rows(
            self.machines
                .iter()
                .map(|row| (row.line(names), row.is_healthy()))
                .collect(),
            for_machines,
        ));

        let faults = if self.faults.is_empty() {
            "none".into()
        } else {
            self.faults.join(", ").yellow()
        };
        lines.push(Line::from(vec![
            format!("{:names$}", "FAULTS").bold(),
            faults,
        ]));

        let names = self
            .lanes
            .iter()
            .map(|lane| lane.name.chars().count())
            .fold(8, usize::max)
            .min(width / 3);
        let legend =
            format!("per second: {ALL_OK} ok  {SOME_FAILED} some failed  {ALL_FAILED} all failed");
        lines.push(Line::from(vec![
            format!("{:names$} ", "CLIENTS").bold(),
            legend.dim(),
        ]));
        let seconds = width.saturating_sub(names + STATE_WIDTH + 2);
        lines.extend(fit_rows(
            self.lanes
                .iter()
                .map(|lane| (lane.line(names, seconds), lane.state.1))
                .collect(),
            rows - for_machines,
        ));
        lines.truncate(height);
        lines
    }
}

/// Truncates `(line, is_healthy)` pairs to `room` rows, ending with a count of the hidden ones.
fn fit_rows(mut lines: Vec<(Line<'static>, bool)>, room: usize) -> Vec<Line<'static>> {
    if lines.len() > room {
        lines.sort_by_key(|(_, is_healthy)| *is_healthy);
        let hidden = lines.split_off(room.saturating_sub(1));
        let unhealthy = hidden.iter().filter(|(_, is_healthy)| !is_healthy).count();
        lines.push((
            format!("and {} more ({unhealthy} unhealthy)", hidden.len()).into(),
            true,
        ));
    }
    lines.into_iter().map(|(line, _)| line).collect()
}

fn sanitize(text: &str) -> String {
    output::safe(&secret::mask(text))
}

fn color_by_health(text: String, is_healthy: bool) -> Span<'static> {
    if is_healthy { text.into() } else { text.red() }
}

impl MachineRow {
    fn of(name: &str, history: &History) -> Self {
        let halted = history.halted(name);
        // While a watch is disconnected, node and Lease states may be stale.
        let stale_mark = if history
            .watches
            .values()
            .any(|listing| listing.cut.is_some_and(|cut| history.now - cut > SILENCE))
        {
            "?"
        } else {
            ""
        };
        let power = halted.map_or(("on".to_owned(), true), |state| (state.to_string(), false));
        let node = history.nodes.get(name).map(|node| match node.ready {
            Ready::True => (format!("Ready{stale_mark}"), true),
            Ready::False | Ready::Unknown => (format!("NotReady{stale_mark}"), false),
            Ready::Absent => ("deleted".to_owned(), false),
        });
        let etcd = history.etcd.get(name).map(|member| match member.healthy {
            _ if halted.is_some() || member.silence.is_some() => ("no reply", false),
            true if member.member == member.leader => ("leader", true),
            true => ("follower", true),
            false => ("unhealthy", false),
        });
        let server = history.servers.get(name).map(|server| match server.ready {
            _ if halted.is_some() || server.status.is_none() => ("no reply", false),
            true => ("ready", true),
            false => ("not ready", false),
        });
        let leases = history.leaders.iter().filter(|(_, holder)| *holder == name);
        let leases = leases.map(|(lease, _)| {
            lease.trim_start_matches("kube-").replace("-manager", "s") + stale_mark
        });
        let has_virtual_ip = halted.is_none()
            && history
                .holds_virtual_ip
                .get(name)
                .is_some_and(|held| **held);
        let leads = Vec::from_iter(
            has_virtual_ip
                .then(|| "VIP".to_owned())
                .into_iter()
                .chain(leases),
        );
        let [etcd, server] =
            [etcd, server].map(|cell| cell.map(|(text, is_healthy)| (text.to_owned(), is_healthy)));
        let [node, etcd, server] =
            [node, etcd, server].map(|cell| cell.unwrap_or(("-".to_owned(), true)));
        Self([
            (name.to_owned(), true),
            power,
            node,
            etcd,
            server,
            (leads.join(", "), true),
        ])
    }

    fn is_healthy(&self) -> bool {
        self.0.iter().all(|(_, is_healthy)| *is_healthy)
    }

    fn line(&self, names: usize) -> Line<'static> {
        let cells = self.0.iter().zip([names, 9, 11, 11, 12, 0]);
        cells
            .map(|((text, is_healthy), width)| {
                color_by_health(format!("{text:width$}"), *is_healthy)
            })
            .collect()
    }
}

impl Lane {
    fn of(client: &App, history: &History) -> Self {
        let requests = history.requests_of(client);
        let from = Moment::from_secs(history.now.since_start().floor())
            - Duration::from_secs(LANE_SECONDS as u64);
        let mut marks = vec![NO_DATA; LANE_SECONDS + 1];
        for request in between(requests, from, history.now) {
            let mark = &mut marks[request.sent.offset_from(from) as usize];
            *mark = match (*mark, request.ok) {
                (NO_DATA | ALL_OK, true) => ALL_OK,
                (NO_DATA | ALL_FAILED, false) => ALL_FAILED,
                _ => SOME_FAILED,
            };
        }
        let outages = Outage::across(&history.client_off(client), requests, from, history.now);
        // Fill in outages, because a client may send nothing while its request hangs.
        for outage in &outages {
            let seconds = outage.start.offset_from(from).ceil() as usize
                ..outage.end.offset_from(from) as usize;
            seconds.for_each(|second| marks[second] = ALL_FAILED);
        }
        Self {
            name: sanitize(&short_name(client)),
            marks,
            state: client_status(client, requests, &outages, history),
        }
    }

    fn line(&self, names: usize, seconds: usize) -> Line<'static> {
        let name = console::pad_str(&self.name, names, console::Alignment::Left, Some("…"));
        let mut line = Line::from(format!("{name} "));
        for same in self.marks[self.marks.len().saturating_sub(seconds)..].chunk_by(char::eq) {
            line += String::from_iter(same).fg(if same[0] == ALL_OK {
                Color::Green
            } else {
                Color::Red
            });
        }
        line + color_by_health(format!(" {}", self.state.0), self.state.1)
    }
}

/// Describes a client's current outage, or else its longest recent one.
fn client_status(
    client: &App,
    requests: &[Request],
    outages: &[Outage],
    history: &History,
) -> Cell {
    if history.client_off(client).is_ongoing() {
        return ("machine is off".to_owned(), true);
    }
    let Some(answered) = requests.iter().rfind(|request| request.ok) else {
        return ("no reply yet".to_owned(), false);
    };
    let waited = history.now - answered.done;
    match outages.last() {
        Some(outage) if outage.open => (format!("DOWN for {}", time(waited)), false),
        _ if waited > SILENCE => (format!("no reply for {}", time(waited)), false),
        _ if requests
            .iter()
            .rev()
            .take_while(|request| history.now - request.done < SILENCE)
            .any(|request| !request.ok) =>
        {
            ("some requests fail".to_owned(), false)
        }
        Some(_) => (
            format!(
                "ok, was down {}",
                time(
                    outages
                        .iter()
                        .map(Outage::duration)
                        .max()
                        .unwrap_or_default()
                )
            ),
            true,
        ),
        None => ("ok".to_owned(), true),
    }
}

/// Returns a client's label, with the machine first so that it survives truncation.
fn short_name(client: &App) -> String {
    let name = match client {
        _ if *client == App::API => "API reads".to_owned(),
        App::ReusedApi(_, master) => format!("API, reused to {master}"),
        App::ApiWriter => "API writes".to_owned(),
        App::ApiFromWorker(_) => "API via balancer".to_owned(),
        App::Client(application, _) => application.clone(),
        App::Reader(application, _) => format!("reader of {application}"),
        App::Probe(probe) => {
            let on_host = App::Probe(Probe {
                from: None,
                ..probe.clone()
            });
            on_host.metric_id().trim_start_matches("http://").to_owned()
        }
    };
    match client.machine() {
        Some(machine) => format!("{machine}: {name}"),
        None => name,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use quorate_builder::topology::LoadOptions;
    use quorate_engine::scenario::load_topology;
    use serde_json::{Value as Json, json};

    use super::*;

    const WALL: &str = "2026-12-29T10:00:00Z";

    pub(crate) fn cluster() -> Cluster {
        load_topology(None, &LoadOptions::default()).unwrap()
    }

    fn add(history: &mut History, at: f64, kind: &str, mut event: Json) {
        event["at"] = at.into();
        event["wall"] = WALL.into();
        event["kind"] = kind.into();
        history.apply(&serde_json::from_value(event).unwrap());
    }

    /// A view at 40 s. master2 was killed at 20 s; some reads then failed for 8 s, the shop is
    /// still down, and writes have hung since 35 s.
    pub(crate) fn during_a_power_cut() -> View {
        let history = &mut History::default();
        for name in ["master1", "master2", "master3"] {
            add(
                history,
                0.0,
                "node",
                json!({ "node": name, "ready": "True", "reason": "", "roles": [] }),
            );
            add(
                history,
                0.0,
                "etcd",
                json!({ "machine": name, "healthy": true, "member": name, "leader": "master3" }),
            );
            add(
                history,
                0.0,
                "readyz",
                json!({ "machine": name, "ready": true, "status": 200 }),
            );
        }
        history
            .leaders
            .insert("kube-controller-manager".into(), "master1".into());
        add(
            history,
            20.0,
            "machine",
            json!({ "machine": "master2", "state": "stopped", "proof": "" }),
        );
        add(
            history,
            20.0,
            "fault",
            json!({ "machine": "master2", "verb": "kill", "mode": "lasting", "effects": ["powered-off"], "begun": WALL, "proof": "" }),
        );
        for tick in 0..160 {
            let at = f64::from(tick) / 4.0;
            let is_read = !(20.0..28.0).contains(&at) || tick % 3 != 0;
            add(
                history,
                at,
                "api-sample",
                json!({ "ok": is_read, "latency-ms": 0 }),
            );
            let shop = json!({ "probe": { "to": { "http": "http://shop/" }, "from": "master1" } });
            add(
                history,
                at,
                "app-sample",
                json!({ "app": shop, "ok": at < 20.0, "latency-ms": 0 }),
            );
            if at < 35.0 {
                add(
                    history,
                    at,
                    "write",
                    json!({ "seq": tick, "object": "", "acknowledged": true, "latency-ms": 0 }),
                );
            }
        }
        View::of(&cluster(), history)
    }

    #[test]
    fn lines_keep_unhealthy_rows_when_truncated() {
        let lines = Vec::from_iter(
            during_a_power_cut()
                .lines(80, 7)
                .iter()
                .map(Line::to_string),
        );
        assert!(lines[1].starts_with("master2"), "{lines:#?}");
        assert_eq!(lines[2], "and 3 more (0 unhealthy)");
        assert_eq!(lines[6], "and 2 more (1 unhealthy)");
    }
}
