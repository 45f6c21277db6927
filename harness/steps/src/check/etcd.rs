//! Whether all etcd members are there, serve and agree with each other.

use std::collections::BTreeSet;

use quorate_model::event::{Etcd, Silence};
use quorate_model::history::History;
use quorate_model::text::member::named;
use quorate_model::{
    Cluster, Evaluation, Moment, Obstacle, Service, Subject, Symptom, SymptomKind, Unknown,
};
use quorate_syntax::Problems;
use quorate_syntax::table::{Field, Keywords, number, number_schema};
use serde_json::json;

use super::definition::{CheckSpec, Definition};
use super::key::{CheckYaml, Key};
use super::observations;
use super::statement::Check;
use crate::constructors;

/// The states, given the expected number of members.
static STATES: Keywords<fn(usize) -> EtcdIs> = Keywords {
    what: "an etcd state",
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
    doc: "\
        Quorate queries every member four times a second, and compares their data every 10 s. If \
        a member does not answer this host, Quorate queries it over ssh from its own machine, so \
        `block` and `isolate` do not hide it. A member that does not answer there either is \
        unhealthy, which takes about 5 s to detect.",
    decode,
};

fn decode(given: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let state = given.word("etcd", &STATES, problems);
    let all = given.scope.members();
    let members = given.read("members", problems, |node, problems| {
        number(node, 1, 1000, problems)
    });
    if let (Some(all), Some(node)) = (all, given.get("members"))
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
    if let (EtcdIs::Leaderless | EtcdIs::Alarmed, Some(node)) = (&state, given.get("members")) {
        problems
            .error(&node.place, "`members` works only with `etcd: healthy`")
            .fix("remove `members`");
    }
    Some(Check::new(state))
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
    fn spec(&self) -> CheckSpec<'_> {
        match self {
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
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let names = cluster.members().map(|machine| machine.name.as_str());
        let all: Vec<_> = names
            .map(|name| (name, member(name, history, since)))
            .collect();
        match self {
            Self::Healthy { members } => healthy(*members, &all, history, since),
            Self::Leaderless => Ok(Evaluation::all(
                all.iter().map(|(name, it)| leaderless(name, it, history)),
            )),
            Self::Alarmed => alarmed(&all),
        }
    }
}

/// What is known about the member on a machine.
enum MemberState<'a> {
    /// It reported this status.
    Answers(&'a Etcd),
    /// It runs, but does not answer, for this reason. Nobody knows what it thinks.
    Unresponsive(&'a str),
    /// Its process or its machine does not run, which this shows.
    Down(String),
    Unknown(Unknown),
}

fn member<'a>(name: &str, history: &'a History, since: Moment) -> MemberState<'a> {
    let what = format!("the etcd member on {name}");
    let status = match observations::latest(
        &what,
        history.etcd.get(name),
        observations::ANSWER,
        history,
        since,
    ) {
        Ok(status) => status,
        Err(unknown) => return MemberState::Unknown(unknown),
    };
    let error = status.error.as_deref().unwrap_or("no reason given");
    match (status.silence, history.halted(name)) {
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

/// Whether etcd has this many members, and all of them are healthy. Machines whose member was
/// removed do not matter.
fn healthy(
    members: usize,
    all: &[(&str, MemberState<'_>)],
    history: &History,
    since: Moment,
) -> Result<Evaluation, Unknown> {
    let mut serving = Vec::new();
    let mut leaders = BTreeSet::new();
    // What is wrong with the other machines, and what is wrong in any case.
    let mut others = Vec::new();
    let mut wrong = Vec::new();
    for (name, member) in all {
        let unhealthy = |error: &str| {
            Evaluation::fails(format!("the etcd member on {name} is unhealthy: {error}"))
                .with(Subject::machine(name))
        };
        match member {
            MemberState::Unknown(unknown) => others.push(unknown.clone().into()),
            MemberState::Unresponsive(error) => others.push(unhealthy(error)),
            MemberState::Down(proof) => others.push(unhealthy(proof)),
            MemberState::Answers(status) if !status.healthy => {
                let error = status.error.as_deref().unwrap_or("it has no leader");
                others.push(unhealthy(&named(error, |id| {
                    history.members.get(id).cloned()
                })));
            }
            MemberState::Answers(status) if status.members != Some(members) => {
                let knows = status.members.unwrap_or_default();
                wrong.push(
                    Evaluation::fails(format!(
                        "the etcd member on {name} knows {knows} members, not {members}"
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
                        .map(|leader| called(history, leader)),
                );
            }
        }
    }
    if serving.len() == members {
        others.clear();
    } else if let Some(unknown) = undecided(members - serving.len().min(members), &others) {
        others = vec![unknown.into()];
    }
    if leaders.len() > 1 {
        let leaders = Vec::from_iter(leaders);
        wrong.push(Evaluation::fails(format!(
            "the etcd members follow {} leaders: {}",
            leaders.len(),
            leaders.join(", ")
        )));
    }
    match Evaluation::all(others.into_iter().chain(wrong)) {
        Evaluation::True => agreed(&serving, history, since),
        other => Ok(other),
    }
}

/// The doubts about the other machines, if they could be all the members that are `missing`.
fn undecided(missing: usize, others: &[Evaluation]) -> Option<Unknown> {
    let unknowns = others.iter().filter_map(|other| {
        if let Evaluation::Unknown(unknown) = other {
            Some(unknown)
        } else {
            None
        }
    });
    let unknowns: Vec<Unknown> = unknowns.cloned().collect();
    let is_possible = unknowns.len() >= missing;
    unknowns
        .into_iter()
        .reduce(Unknown::and)
        .filter(|_| is_possible)
}

/// Whether these members have the same data.
fn agreed(names: &[&str], history: &History, since: Moment) -> Result<Evaluation, Unknown> {
    let hash = observations::latest(
        "the data of the etcd members",
        history.hash.as_ref(),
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

fn called(history: &History, id: &str) -> String {
    history.members.get(id).map_or_else(
        || format!("the unknown member {id}"),
        |name| format!("the one on {name}"),
    )
}

/// Whether a member follows no leader.
fn leaderless(name: &str, member: &MemberState<'_>, history: &History) -> Evaluation {
    match member {
        MemberState::Answers(Etcd { leader: None, .. }) | MemberState::Down(_) => Evaluation::True,
        MemberState::Answers(Etcd { leader, member, .. }) if leader == member => {
            Evaluation::fails(format!("the etcd member on {name} leads"))
                .with(Subject::machine(name))
        }
        MemberState::Answers(Etcd {
            leader: Some(leader),
            ..
        }) => Evaluation::fails(format!(
            "the etcd member on {name} follows {}",
            called(history, leader)
        ))
        .with(Subject::machine(name)),
        MemberState::Unresponsive(error) => {
            let reason =
                format!("the etcd member on {name} does not say whether it has a leader: {error}");
            Evaluation::unknown(Obstacle::Cluster, reason)
        }
        MemberState::Unknown(unknown) => unknown.clone().into(),
    }
}

/// Whether a member has raised an alarm. Each member that has a leader knows the alarms of all.
fn alarmed(all: &[(&str, MemberState<'_>)]) -> Result<Evaluation, Unknown> {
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
            "no etcd member with a leader answers, so the alarms are unknown",
        )
    };
    Err(unknowns
        .into_iter()
        .reduce(Unknown::and)
        .unwrap_or_else(silent))
}

impl constructors::Check {
    /// All etcd members serve, raise no alarm, follow the same leader and hold the same data.
    ///
    /// YAML: `etcd: healthy`
    pub fn etcd_healthy() -> Self {
        Self(json!({ "etcd": "healthy" }))
    }

    /// Like [`etcd_healthy`](Self::etcd_healthy), with this many members instead of one on every
    /// machine that runs etcd.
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
mod tests {
    use crate::constructors::Check;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Check::etcd_healthy(),
            Check::etcd_healthy_with_members(2),
            Check::etcd_leaderless(),
            Check::etcd_alarmed(),
        ];
        assert_documented(include_str!("etcd.rs"), &values);
    }
}
