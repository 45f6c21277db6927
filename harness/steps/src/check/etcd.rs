//! The `etcd` check, which evaluates the status that each member reports directly.

use std::collections::BTreeSet;

use quorate_model::event::{Etcd, Silence};
use quorate_model::history::History;
use quorate_model::text::member::named;
use quorate_model::{
    Cluster, Evaluation, MachineName, Moment, Obstacle, Service, Subject, Symptom, SymptomKind,
    Unknown,
};
use quorate_syntax::Problems;
use quorate_syntax::table::{Field, Keywords, number, number_schema};
use serde_json::json;

use super::definition::{CheckSpec, Definition, OverSsh};
use super::key::{CheckYaml, Key};
use super::observations;
use super::statement::Check;
use crate::constructors;

/// Maps each keyword to a state, given the expected number of members.
static STATES: Keywords<fn(usize) -> EtcdIs> = Keywords {
    display_name: "an etcd state",
    keywords: &[
        ("healthy", |members| EtcdIs::Healthy { members }),
        ("leaderless", |_| EtcdIs::Leaderless),
        ("alarmed", |_| EtcdIs::Alarmed),
    ],
};

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "etcd: healthy",
            "`healthy`: all members respond, have no alarms, follow the same leader and hold the \
             same data. `leaderless`: no member has a leader. `alarmed`: a member has raised an \
             alarm, such as `NOSPACE`",
            || STATES.schema(),
        ),
        Field::optional(
            "members: 3",
            "Expected number of members. Requires `healthy`. Default: the number of machines that \
             run etcd",
            || number_schema(1, 1000),
        ),
    ],
    doc: "\
        Quorate queries every member four times per second, and compares their data every 10 \
        s. If the host cannot reach a member, Quorate queries it locally over ssh, so `block` \
        and `isolate` do not hide its state. If the local query fails too, the member counts \
        as unhealthy after about 5 s.",
    decode,
};

fn decode(yaml: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let state = yaml.read_keyword("etcd", &STATES, problems);
    let all = yaml.scope.members();
    let members = yaml.read("members", problems, |node, problems| {
        number(node, 1, 1000, problems)
    });
    if let (Some(all), Some(node)) = (all, yaml.get("members"))
        && members.is_some_and(|members| members > all)
    {
        problems
            .error(
                &node.place,
                format!("the topology has only {all} etcd members"),
            )
            .fix(format!("write at most `members: {all}`"));
    }
    let state = state?(members.or(all).unwrap_or(1));
    if let (EtcdIs::Leaderless | EtcdIs::Alarmed, Some(node)) = (&state, yaml.get("members")) {
        problems
            .error(&node.place, "`members` works only with `etcd: healthy`")
            .fix("remove `members`");
    }
    Some(Check::new(state))
}

/// The expected state of etcd.
#[derive(Debug, Clone, PartialEq)]
pub enum EtcdIs {
    /// All members are healthy, follow the same leader and have the same data.
    Healthy {
        /// The expected number of members.
        members: usize,
    },
    /// No member follows a leader.
    Leaderless,
    /// A member has an active alarm.
    Alarmed,
}

impl Definition for EtcdIs {
    fn spec(&self) -> CheckSpec<'_> {
        let spec = match self {
            Self::Healthy { members } => {
                let s = if *members == 1 { "" } else { "s" };
                let symptom = Symptom::from(SymptomKind::EtcdUnhealthy)
                    .with(Subject::Component(Service::Etcd));
                CheckSpec::new(symptom, format!("etcd healthy with {members} member{s}"))
            }
            Self::Leaderless => CheckSpec {
                negated: Some("etcd with a leader"),
                ..CheckSpec::new(SymptomKind::NotDisrupted, "etcd without a leader")
            },
            Self::Alarmed => CheckSpec {
                negated: Some("no etcd alarm"),
                ..CheckSpec::new(SymptomKind::NotDisrupted, "an etcd alarm")
            },
        };
        CheckSpec {
            needs_ssh: Some(OverSsh::Etcd),
            ..spec
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let names = cluster.members().map(|machine| &machine.name);
        let all: Vec<_> = names
            .map(|name| (name, member_state(name, history, since)))
            .collect();
        match self {
            Self::Healthy { members } => evaluate_healthy(*members, &all, history, since),
            Self::Leaderless => {
                Ok(Evaluation::all(all.iter().map(|(name, state)| {
                    evaluate_leaderless(name, state, history)
                })))
            }
            Self::Alarmed => evaluate_alarms(&all),
        }
    }
}

/// The observed state of the etcd member on one machine.
enum MemberState<'a> {
    /// The member responded with this status.
    Answers(&'a Etcd),
    /// The member is running but failed to respond with this error, so its view is unknown.
    Unresponsive(&'a str),
    /// The member's process or machine is not running. The string is the evidence.
    Down(String),
    Unknown(Unknown),
}

fn member_state<'a>(name: &MachineName, history: &'a History, since: Moment) -> MemberState<'a> {
    let what = format!("the etcd member on {name}");
    let status = match observations::latest(
        &what,
        history.etcd.statuses().get(name),
        observations::MAX_RESPONSE_AGE,
        history,
        since,
    ) {
        Ok(status) => status,
        Err(unknown) => return MemberState::Unknown(unknown),
    };
    let error = status.error.as_deref().unwrap_or("no reason given");
    match (status.silence, history.halted_state(name)) {
        (None, _) => MemberState::Answers(status),
        (Some(_), Some(state)) => MemberState::Down(format!("its machine is {state}")),
        (Some(Silence::Down), None) => MemberState::Down(error.to_owned()),
        (Some(Silence::Unresponsive), None) => MemberState::Unresponsive(error),
        (Some(Silence::Unreachable), None) => MemberState::Unknown(
            Unknown::new(Obstacle::Quorate, format!("cannot reach {what}: {error}"))
                .since(status.last_evidence),
        ),
    }
}

/// True if etcd has exactly `members` members and all are healthy. Machines whose member has been
/// removed are ignored.
fn evaluate_healthy(
    members: usize,
    all: &[(&MachineName, MemberState<'_>)],
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let mut serving = Vec::new();
    let mut leaders = BTreeSet::new();
    // `not_serving` matters only if too few members are serving. `mismatches` always fail the
    // check.
    let mut not_serving = Vec::new();
    let mut mismatches = Vec::new();
    for (name, member) in all {
        let unhealthy = |error: &str| {
            Evaluation::fails(format!("the etcd member on {name} is unhealthy: {error}"))
                .with(Subject::machine(name))
        };
        match member {
            MemberState::Unknown(unknown) => not_serving.push(unknown.clone().into()),
            MemberState::Unresponsive(error) => not_serving.push(unhealthy(error)),
            MemberState::Down(proof) => not_serving.push(unhealthy(proof)),
            MemberState::Answers(status) if !status.healthy => {
                let error = status.error.as_deref().unwrap_or("it has no leader");
                not_serving.push(unhealthy(&named(error, history.etcd.machines_by_id())));
            }
            MemberState::Answers(status) if status.members != Some(members) => {
                let reported = status.members.unwrap_or_default();
                mismatches.push(
                    Evaluation::fails(format!(
                        "the etcd member on {name} reports {reported} members, not {members}"
                    ))
                    .with(Subject::machine(name)),
                );
            }
            MemberState::Answers(status) => {
                serving.push(*name);
                leaders.extend(
                    status
                        .leader
                        .as_deref()
                        .map(|leader| member_name(history, leader)),
                );
            }
        }
    }
    if serving.len() == members {
        not_serving.clear();
    } else if let Some(unknown) = inconclusive(members - serving.len().min(members), &not_serving) {
        not_serving = vec![unknown.into()];
    }
    if leaders.len() > 1 {
        let leaders = Vec::from_iter(leaders);
        mismatches.push(Evaluation::fails(format!(
            "the etcd members follow {} leaders: {}",
            leaders.len(),
            leaders.join(", ")
        )));
    }
    match Evaluation::all(not_serving.into_iter().chain(mismatches)) {
        Evaluation::True => has_same_data(&serving, history, since),
        other => Ok(other),
    }
}

/// Combines the unknown results in `not_serving`, provided that they could account for all
/// `missing` members.
fn inconclusive(missing: usize, not_serving: &[Evaluation]) -> Option<Unknown> {
    let unknowns = not_serving.iter().filter_map(|other| {
        if let Evaluation::Unknown(unknown) = other {
            Some(unknown)
        } else {
            None
        }
    });
    let unknowns: Vec<Unknown> = unknowns.cloned().collect();
    if unknowns.len() < missing {
        return None;
    }
    unknowns.into_iter().reduce(Unknown::and)
}

/// True if these members hold the same data at the latest compared revision.
fn has_same_data(
    names: &[&MachineName],
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let hash = observations::latest(
        "the data of the etcd members",
        history.etcd.hash(),
        observations::SLOW_OBSERVATION_AGE,
        history,
        since,
    )?;
    let revision = hash.revision;
    if hash.hashes.values().collect::<BTreeSet<_>>().len() > 1 {
        let each: Vec<_> = hash
            .hashes
            .iter()
            .map(|(name, hash)| format!("{name} {hash:08x}"))
            .collect();
        let each = each.join(", ");
        return Ok(Evaluation::fails(format!(
            "the data of the etcd members differs at revision {revision}: hashes {each}"
        )));
    }
    let without_hash = names
        .iter()
        .filter(|name| !hash.hashes.contains_key(**name));
    Ok(Evaluation::all(without_hash.map(|name| {
        if hash.behind.contains(*name) {
            Evaluation::fails(format!(
                "the etcd member on {name} lags behind: it has not reached revision {revision}"
            ))
            .with(Subject::machine(name))
        } else {
            let reason =
                format!("the etcd member on {name} has not sent its hash for revision {revision}");
            Evaluation::unknown(Obstacle::Cluster, reason)
        }
    })))
}

fn member_name(history: &History, id: &str) -> String {
    history.etcd.machines_by_id().get(id).map_or_else(
        || format!("the unknown member {id}"),
        |name| format!("the member on {name}"),
    )
}

/// True if the member is down or has no leader.
fn evaluate_leaderless(
    name: &MachineName,
    member: &MemberState<'_>,
    history: &History,
) -> Evaluation {
    match member {
        MemberState::Answers(Etcd { leader: None, .. }) | MemberState::Down(_) => Evaluation::True,
        MemberState::Answers(Etcd { leader, member, .. }) if leader == member => {
            Evaluation::fails(format!("the etcd member on {name} is the leader"))
                .with(Subject::machine(name))
        }
        MemberState::Answers(Etcd {
            leader: Some(leader),
            ..
        }) => Evaluation::fails(format!(
            "the etcd member on {name} follows {}",
            member_name(history, leader)
        ))
        .with(Subject::machine(name)),
        MemberState::Unresponsive(error) => {
            let reason =
                format!("cannot determine whether the etcd member on {name} has a leader: {error}");
            Evaluation::unknown(Obstacle::Cluster, reason)
        }
        MemberState::Unknown(unknown) => unknown.clone().into(),
    }
}

/// True if any member has raised an alarm. A member that has a leader reports the alarms of the
/// whole cluster.
fn evaluate_alarms(all: &[(&MachineName, MemberState<'_>)]) -> Result<Evaluation, Unknown> {
    let mut is_known = false;
    let mut unknowns = Vec::new();
    for (_, member) in all {
        match member {
            MemberState::Answers(status) if !status.alarms.is_empty() => {
                return Ok(Evaluation::True);
            }
            MemberState::Answers(status) => is_known |= status.leader.is_some(),
            MemberState::Unknown(unknown) => unknowns.push(unknown.clone()),
            MemberState::Unresponsive(_) | MemberState::Down(_) => {}
        }
    }
    if is_known {
        return Ok(Evaluation::fails("no etcd member has raised an alarm"));
    }
    let silent = || {
        Unknown::new(
            Obstacle::Cluster,
            "no etcd member with a leader responds, so the alarms are unknown",
        )
    };
    Err(unknowns
        .into_iter()
        .reduce(Unknown::and)
        .unwrap_or_else(silent))
}

impl constructors::Check {
    /// All etcd members respond, have no alarms, follow the same leader and hold the same data.
    ///
    /// YAML: `etcd: healthy`
    pub fn etcd_healthy() -> Self {
        Self(json!({ "etcd": "healthy" }))
    }

    /// Like [`etcd_healthy`](Self::etcd_healthy), but expects exactly `members` members, for
    /// example after removing one.
    ///
    /// YAML: `{ etcd: healthy, members: 2 }`
    pub fn etcd_healthy_with_members(members: u32) -> Self {
        Self(json!({ "etcd": "healthy", "members": members }))
    }

    /// No etcd member has a leader.
    ///
    /// YAML: `etcd: leaderless`
    pub fn etcd_leaderless() -> Self {
        Self(json!({ "etcd": "leaderless" }))
    }

    /// An etcd member has raised an alarm, such as `NOSPACE`.
    ///
    /// YAML: `etcd: alarmed`
    pub fn etcd_alarmed() -> Self {
        Self(json!({ "etcd": "alarmed" }))
    }
}

#[cfg(test)]
constructors::tests::documented![
    Check::etcd_healthy(),
    Check::etcd_healthy_with_members(2),
    Check::etcd_leaderless(),
    Check::etcd_alarmed(),
];
