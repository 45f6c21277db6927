//! Whether all etcd members are there, serve and agree with each other.

use std::collections::BTreeSet;

use super::{Check, Definition, Facts, Given, Judgement, Key, decided, unless};
use crate::event::Etcd;
use crate::history::{History, Seen};
use crate::member::named;
use crate::model::{Service, Topology};
use crate::syntax::problem::Problems;
use crate::syntax::table::{Field, Words, number, number_schema};

/// The states, given the expected number of members.
static STATES: Words<fn(usize) -> EtcdIs> = Words {
    what: "an etcd state",
    words: &[
        ("healthy", |members| EtcdIs::Healthy { members }),
        ("leaderless", |_| EtcdIs::Leaderless),
        ("alarmed", |_| EtcdIs::Alarmed),
    ],
};

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "etcd: healthy",
            "`healthy`: all members serve, raise no alarm, follow the same leader and hold the same data. \
             `leaderless`: no member has a leader. `alarmed`: a member has raised an alarm, such as `NOSPACE`",
            || STATES.schema(),
        ),
        Field::optional(
            "members: 3",
            "Expected number of members, with `healthy` only. Default: one on every machine that runs etcd",
            || number_schema(1, 1000),
        ),
    ],
    decode,
};

fn decode(given: &Given<'_>, problems: &mut Problems) -> Option<Check> {
    let state = given.word("etcd", &STATES, problems);
    let all = given.scope.members();
    let members = given.read("members", problems, |node, problems| number(node, 1, 1000, problems));
    if let (Some(all), Some(node)) = (all, given.get("members"))
        && members.is_some_and(|members| members > all)
    {
        problems
            .error(&node.place, format!("the topology has only {all} etcd members"))
            .fix(format!("write at most `members: {all}`"));
    }
    let state = state?(members.or(all).unwrap_or(1));
    if let (EtcdIs::Leaderless | EtcdIs::Alarmed, Some(node)) = (&state, given.get("members")) {
        problems.error(&node.place, "`members` works only with `etcd: healthy`").fix("remove `members`");
    }
    Some(Check::Etcd(state))
}

/// The state of etcd.
#[derive(Debug, Clone, PartialEq)]
pub enum EtcdIs {
    /// All members are healthy, follow the same leader and have the same data.
    Healthy {
        /// The number of members; by default all of the topology.
        members: usize,
    },
    /// No member follows a leader.
    Leaderless,
    /// A member has an active alarm.
    Alarmed,
}

impl Definition for EtcdIs {
    fn facts(&self) -> Facts<'_> {
        match self {
            Self::Healthy { members } => {
                let s = if *members == 1 { "" } else { "s" };
                let words = format!("etcd healthy with {members} member{s}");
                Facts { needs: Some(Service::Etcd), ..Facts::new(words) }
            }
            Self::Leaderless => Facts { negated: Some("etcd with a leader"), ..Facts::new("etcd without a leader") },
            Self::Alarmed => Facts { negated: Some("no etcd alarm"), ..Facts::new("an etcd alarm") },
        }
    }

    fn judge(&self, topology: &Topology, history: &History, since: f64) -> Judgement {
        match self {
            Self::Healthy { members } => healthy(*members, topology, history, since),
            Self::Leaderless => leaderless(topology, history, since),
            Self::Alarmed => alarmed(topology, history, since),
        }
    }
}

/// Whether etcd has this many members, and all of them are healthy. Machines whose member was removed do not matter.
fn healthy(members: usize, topology: &Topology, history: &History, since: f64) -> Judgement {
    let mut missing = Vec::new();
    let mut unhealthy = Vec::new();
    let mut unseen = Vec::new();
    let mut leaders = Vec::new();
    let mut found = 0;
    for (name, member) in seen(topology, history, since) {
        match member {
            Err(reason) => unseen.push(reason),
            Ok(member) if !member.healthy => {
                let error =
                    named(member.error.as_deref().unwrap_or("it has no leader"), |id| history.members.get(id).cloned());
                unhealthy.push(format!("the etcd member on {name} is unhealthy: {error}"));
            }
            Ok(member) if member.members != Some(members) => {
                let knows = member.members.map_or("no".to_owned(), |count| count.to_string());
                missing.push(format!("the etcd member on {name} knows {knows} members, not {members}"));
            }
            Ok(member) => {
                found += 1;
                leaders.extend(member.leader.as_deref().map(|leader| called(history, leader)));
            }
        }
    }
    if found == members {
        unhealthy.clear();
        unseen.clear();
    }
    missing.splice(0..0, unhealthy);
    leaders.sort();
    leaders.dedup();
    if leaders.len() > 1 {
        missing.push(format!("the etcd members follow {} leaders: {}", leaders.len(), leaders.join(", ")));
    }
    match decided(missing, unseen) {
        Judgement::Holds => agreed(members, topology, history, since),
        other => other,
    }
}

/// Whether all members have the same data.
fn agreed(members: usize, topology: &Topology, history: &History, since: f64) -> Judgement {
    let Some(hash) = history.hash.as_ref().filter(|hash| hash.at >= since) else {
        return Judgement::Unknown("the data of the etcd members has not been compared since the step began".into());
    };
    let revision = hash.revision;
    let lags = |name| {
        format!("the etcd member on {name} has no hash for revision {revision}: it lags behind or does not answer")
    };
    let names = topology.members().map(|machine| machine.name.as_str());
    let behind: Vec<_> = names.filter(|name| !hash.hashes.contains_key(*name)).map(lags).collect();
    if hash.hashes.len() < members && !behind.is_empty() {
        return unless(&behind);
    }
    if hash.hashes.values().collect::<BTreeSet<_>>().len() > 1 {
        let each: Vec<_> = hash.hashes.iter().map(|(name, hash)| format!("{name} {hash:08x}")).collect();
        let each = each.join(", ");
        return Judgement::NotYet(format!(
            "the data of the etcd members differs at revision {revision}: hashes {each}"
        ));
    }
    Judgement::Holds
}

fn called(history: &History, id: &str) -> String {
    history.members.get(id).map_or_else(|| format!("the unknown member {id}"), |name| format!("the one on {name}"))
}

/// Whether no member follows a leader. A member that does not answer counts as following none.
fn leaderless(topology: &Topology, history: &History, since: f64) -> Judgement {
    let mut missing = Vec::new();
    for (name, member) in seen(topology, history, since) {
        let member = match member {
            Ok(member) => member,
            Err(reason) => return Judgement::Unknown(reason),
        };
        missing.extend(member.leader.as_ref().map(|leader| match member.member.as_ref() == Some(leader) {
            true => format!("the etcd member on {name} leads"),
            false => format!("the etcd member on {name} follows {}", called(history, leader)),
        }));
    }
    unless(&missing)
}

/// Whether a member has raised an alarm.
fn alarmed(topology: &Topology, history: &History, since: f64) -> Judgement {
    let (mut unseen, mut answers) = (None, false);
    for (_, member) in seen(topology, history, since) {
        match member {
            Ok(member) if !member.alarms.is_empty() => return Judgement::Holds,
            // Each member knows the alarms of all.
            Ok(member) => answers |= member.member.is_some() || member.members.is_some(),
            Err(reason) => unseen = Some(reason),
        }
    }
    match unseen {
        Some(unseen) => Judgement::Unknown(unseen),
        None if !answers => Judgement::Unknown("no etcd member answers, so the alarms are unknown".into()),
        None => Judgement::NotYet("no etcd member has raised an alarm".into()),
    }
}

/// Each machine with an etcd member, and its state if that was checked since the step began.
fn seen<'a>(
    topology: &'a Topology,
    history: &'a History,
    since: f64,
) -> impl Iterator<Item = (&'a str, Result<&'a Seen<Etcd>, String>)> {
    topology.members().map(move |machine| {
        let name = machine.name.as_str();
        let member = history.etcd.get(name).filter(|member| member.at >= since);
        (name, member.ok_or_else(|| format!("the etcd member on {name} has not been checked since the step began")))
    })
}
