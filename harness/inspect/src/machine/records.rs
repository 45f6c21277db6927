//! Parses the output of the inspection scripts.
//!
//! Each line is a record of up to four tab-separated fields. The first field is the record type;
//! see the patterns in [`Reading::add`] and [`errors`] for the rest. Unrecognized lines, such as
//! ssh warnings, are ignored.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use quorate_connector::{expiry, is_valid_for};
use quorate_model::logs::new_messages;
use quorate_model::secret;
use quorate_model::snapshot::{
    BootChange, EtcdMember, LoggedError, MachineSnapshot, ProgramFile, UnansweredConnection,
    Unchecked, UnitSnapshot, host_and_port,
};
use serde_json::Value;

use super::flags::Flags;
use crate::dependencies::Connection;

/// The parsed script output for one machine.
#[derive(Default)]
pub(super) struct Reading {
    pub(super) machine: MachineSnapshot,
    /// Separate from `machine`, because flag values may be secret and must not be stored.
    pub(super) flags: Flags,
    pub(super) unknown: Vec<Unchecked>,
    pub(super) connections: Vec<Connection>,
}

impl Reading {
    /// Adds the complete or partial output of one script.
    pub(super) fn add(&mut self, lines: &[String]) {
        let machine = &mut self.machine;
        let mut now = Timestamp::now();
        let mut member_list = "";
        let mut peers = BTreeMap::new();
        for line in lines {
            match fields(line) {
                ["now", time, ..] => now = time.parse().unwrap_or(now),
                ["unknown", what, reason, _] => self.unknown.push(Unchecked::new(what, reason)),
                ["file", path, line, _] => {
                    let lines = machine.files.entry(path.to_owned()).or_default();
                    lines.push(line.to_owned());
                }
                ["flag", program, setting, _] => {
                    let (flag, value) = setting.split_once(['=', ' ']).unwrap_or((setting, ""));
                    let program_flags = self.flags.entry(program.to_owned()).or_default();
                    program_flags.insert(flag.to_owned(), value.to_owned());
                }
                ["unit", name, state, at_boot] => {
                    let unit = UnitSnapshot {
                        state: state.to_owned(),
                        at_boot: at_boot.to_owned(),
                    };
                    machine.units.insert(name.to_owned(), unit);
                }
                ["route", route, ..] => machine.routes.push(route.to_owned()),
                ["drop", packets, rule, _] => {
                    let packets = packets.parse().unwrap_or_default();
                    machine.firewall.insert(rule.to_owned(), packets);
                }
                ["boot", kind, item, file] => {
                    let kind = serde_json::from_value(kind.into()).ok();
                    machine.boot_changes.extend(kind.map(|kind| BootChange {
                        kind,
                        item: item.to_owned(),
                        file: field(file),
                    }));
                }
                ["edited", program, path, _] => machine.edited.push(file(program, path)),
                ["missing", program, path, _] => machine.missing.push(file(program, path)),
                ["volatile", program, path, _] => machine.volatile.push(file(program, path)),
                ["certificate", program, path, details] => {
                    add_certificate(machine, file(program, path), details, now);
                }
                ["invalid", program, error, _] => {
                    let error = secret::mask(error);
                    machine.invalid.insert(program.to_owned(), error);
                }
                ["etcd-in-memory", path, ..] => machine.etcd_in_memory = Some(path.to_owned()),
                ["etcd-members", json, ..] => member_list = json,
                // curl reports zero seconds if it could not connect.
                ["etcd-peer", url, seconds, _] => {
                    peers.extend(seconds.parse().map(|seconds: f64| (url, seconds > 0.0)));
                }
                ["backend", address, status, _] => {
                    machine
                        .backends
                        .insert(address.to_owned(), status.to_owned());
                }
                ["changed", path, age, _] => {
                    let file = age.parse().map(|age| (path.to_owned(), age));
                    machine.changed_files.extend(file);
                }
                ["dead-target", address, ..] => machine.dead_targets.push(address.to_owned()),
                ["connection", from, to, _] => {
                    self.connections.push((from.to_owned(), to.to_owned()));
                }
                ["call", program, pod, addresses] => add_call(machine, program, pod, addresses),
                _ => {}
            }
        }
        if let Ok(response) = serde_json::from_str::<Value>(member_list) {
            machine.etcd_members = etcd_members(&response, &peers);
        }
    }
}

/// Counts one connection. `addresses` are those of its client, its destination and its real server.
fn add_call(machine: &mut MachineSnapshot, program: &str, pod: &str, addresses: &str) {
    let [from, to, server] = addresses.split(' ').collect::<Vec<_>>()[..] else {
        return;
    };
    let host = |address: &str| Some(address.rsplit_once(':')?.0.to_owned());
    let call = |count| UnansweredConnection {
        program: program.to_owned(),
        pod: field(pod),
        to: to.to_owned(),
        from: host(from),
        server: field(server).filter(|server| host(to).as_ref() != Some(server)),
        count,
    };
    match machine.calls.iter_mut().find(|it| **it == call(it.count)) {
        Some(known) => known.count = known.count.map(|count| count + 1),
        None => machine.calls.push(call(Some(1))),
    }
}

/// Splits a record into its fields. Missing fields are empty.
fn fields(line: &str) -> [&str; 4] {
    let mut fields = line.splitn(4, '\t');
    std::array::from_fn(|_| fields.next().unwrap_or_default())
}

fn file(program: &str, path: &str) -> ProgramFile {
    ProgramFile {
        program: program.to_owned(),
        path: path.to_owned(),
    }
}

/// Records `file` as expired or misnamed if its certificate is invalid at the machine's time `now`.
/// `details` is the base64 certificate, optionally followed by the program's advertised URLs.
fn add_certificate(
    machine: &mut MachineSnapshot,
    file: ProgramFile,
    details: &str,
    now: Timestamp,
) {
    let (encoded, urls) = details.split_once(' ').unwrap_or((details, ""));
    let certificate = STANDARD.decode(encoded).unwrap_or_default();
    let mut urls = urls.split(',').filter(|url| url.starts_with("https://"));
    if expiry(&certificate).is_some_and(|end| end <= now.as_second().unsigned_abs()) {
        machine.expired.push(file);
    } else if urls.any(|url| is_valid_for(&certificate, host_and_port(url).0) == Some(false)) {
        machine.misnamed.push(file);
    }
}

/// Parses a `/v3/cluster/member/list` response. `peers` maps each peer URL to whether it is
/// reachable from the responding member's machine.
fn etcd_members(response: &Value, peers: &BTreeMap<&str, bool>) -> Vec<EtcdMember> {
    let members = response["members"].as_array().into_iter().flatten();
    let converted = members.map(|member| {
        let is_local = member["ID"] == response["header"]["member_id"];
        let url = member["peerURLs"][0].as_str().unwrap_or_default();
        EtcdMember {
            name: member["name"].as_str().and_then(field),
            address: host_and_port(url).0.to_owned(),
            is_learner: member["isLearner"] == true,
            is_local,
            is_connected: if is_local {
                None
            } else {
                peers.get(url).copied()
            },
        }
    });
    converted.collect()
}

/// Finds the new messages in the output of `logs.sh`.
pub(super) fn errors(lines: &[String], age_of_fault: Duration) -> Vec<LoggedError> {
    // Use the machine's clock, which may differ from the host's.
    let mut now = Timestamp::now();
    let mut logs = Vec::new();
    for line in lines {
        match fields(line) {
            ["now", time, ..] => now = time.parse().unwrap_or(now),
            ["log", program, time, line] => logs.extend(time.parse().map(|time| {
                let age = now.duration_since(time).try_into().unwrap_or_default();
                (age, program, line)
            })),
            _ => {}
        }
    }
    // Add a margin, because some timestamps are truncated to whole seconds.
    new_messages(logs.into_iter(), age_of_fault + Duration::from_secs(2))
}

/// The scripts leave a field empty if it has no value.
fn field(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}
