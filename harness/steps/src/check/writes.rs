//! Whether writes to the API or to an application are acknowledged, and whether acknowledged writes
//! are still there.

use std::time::Duration;

use async_trait::async_trait;
use quorate_model::event::WritesAudit;
use quorate_model::history::{History, Request, between};
use quorate_model::text::{time, whole_seconds};
use quorate_model::{
    App, Cluster, Evaluation, Moment, Obstacle, Subject, SymptomKind, Target, Unknown,
};
use quorate_syntax::Problems;
use quorate_syntax::table::{Field, Keywords};
use serde_json::Value as Json;

use super::definition::{
    CheckSpec, Definition, IN_A_STEP, TestContext, TestOutcome, latest_test, targeted,
};
use super::key::{CheckYaml, Key, NODES};
use super::observations::SLOW_OBSERVATION_AGE;
use super::statement::Check;
use super::{clients, observations};

/// After this long without an acknowledgement, writes count as stopped.
const STOPPED: Duration = Duration::from_secs(2);

const WRITE: &str = "write to the API";

static STATES: Keywords<WritesAre> = Keywords {
    what: "a write state",
    keywords: &[
        ("acknowledged", WritesAre::Acknowledged),
        ("stopped", WritesAre::Stopped),
        ("present", WritesAre::Present),
    ],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "writes: acknowledged",
        "The writes to the API or to an application are `acknowledged`, `stopped` or `present`",
        || clients::WRITES.schema(),
    )],
    doc: "\
        An application's client sends one write at a time, so `acknowledged` is also false if an \
        earlier write hangs for 2 s of the step and then fails.\n\n\
        `stopped` becomes true when all writes have failed for 2 s. In a `hold`, a single \
        acknowledged write fails the step. For example, `hold: { writes: stopped, for: 30s }` \
        shows that a cluster without quorum accepts no writes.",
    decode: |given, problems| clients::WRITES.read(given, problems, decode),
};

fn decode(given: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let state = given
        .word("is", &STATES, problems)
        .unwrap_or(WritesAre::Acknowledged);
    if let Some(from) = given.get("from")
        && (given.get("of").is_none() || state == WritesAre::Present)
    {
        problems
            .error(
                &from.place,
                "`from` needs `of`, and `acknowledged` or `stopped`",
            )
            .fix("remove `from`");
    }
    let Some(of) = given.get("of") else {
        return Some(Check::new(state));
    };
    let (of, clients) = clients::decode_of(of, given.scope, problems)?;
    Some(Check::new(WritesTo {
        state,
        of,
        on: given.machines("from", NODES, problems),
        clients: clients.to_vec(),
    }))
}

/// The state of the writes through the balancer.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum WritesAre {
    /// The latest one was acknowledged.
    Acknowledged,
    /// None has been acknowledged since the step began.
    Stopped,
    /// No acknowledged write is missing.
    Present,
}

#[async_trait(?Send)]
impl Definition for WritesAre {
    fn spec(&self) -> CheckSpec<'_> {
        match self {
            Self::Acknowledged => CheckSpec {
                uses_api: true,
                ..CheckSpec::new(
                    SymptomKind::ApiUnavailable,
                    "writes to the API acknowledged",
                )
            },
            Self::Stopped => CheckSpec {
                negated: Some("some write to the API acknowledged"),
                instead_of_always: Some(IN_A_STEP),
                ..CheckSpec::new(
                    SymptomKind::NotDisrupted,
                    "no write to the API acknowledged",
                )
            },
            Self::Present => {
                let instead_of_always = Some("write `writes: { none-lost: true }`");
                CheckSpec {
                    instead_of_always,
                    test: Some("writes".to_owned()),
                    ..CheckSpec::new(
                        SymptomKind::DataLost,
                        "all acknowledged writes to the API present",
                    )
                }
            }
        }
    }

    fn evaluate(
        &self,
        _: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let evaluate: Evaluator = match self {
            Self::Acknowledged => acknowledged,
            Self::Stopped => stopped,
            Self::Present => return latest_test(&self.spec(), history, since),
        };
        let (last, _) = observations::requests(WRITE, &history.writes, history, since)?;
        Ok(evaluate(WRITE, &history.writes, last, since))
    }

    async fn test(&self, context: &TestContext<'_>) -> TestOutcome {
        (
            context
                .observers
                .audit()
                .await
                .map_or_else(Evaluation::Unknown, |audit| present(&audit)),
            Json::Null,
        )
    }
}

/// The state of the writes to an application.
#[derive(Debug, Clone)]
struct WritesTo {
    state: WritesAre,
    of: String,
    /// The nodes whose clients count, unless all do.
    on: Option<Target>,
    clients: Vec<App>,
}

#[async_trait(?Send)]
impl Definition for WritesTo {
    fn spec(&self) -> CheckSpec<'_> {
        let of = match &self.on {
            Some(on) => format!("{} from {on}", self.of),
            None => self.of.clone(),
        };
        let spec = match self.state {
            WritesAre::Acknowledged => CheckSpec::new(
                SymptomKind::RequestsFailed,
                format!("writes to {of} acknowledged"),
            ),
            WritesAre::Stopped => CheckSpec {
                instead_of_always: Some(IN_A_STEP),
                ..CheckSpec::new(SymptomKind::NotDisrupted, format!("writes to {of} stopped"))
            },
            WritesAre::Present => CheckSpec {
                instead_of_always: Some("write `writes: { of: NAME, none-lost: true }`"),
                test: Some(format!("writes {}", self.of)),
                ..CheckSpec::new(
                    SymptomKind::DataLost,
                    format!("all acknowledged writes to {of} present"),
                )
            },
        };
        let client = App::Client(self.of.clone(), None);
        CheckSpec {
            on: self.on.as_ref(),
            roles: NODES,
            awaits_writes: true,
            symptom: spec.symptom.with(Subject::Client(client)),
            ..spec
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let evaluate: Evaluator = match self.state {
            WritesAre::Acknowledged => acknowledged,
            WritesAre::Stopped => stopped,
            WritesAre::Present => return latest_test(&self.spec(), history, since),
        };
        let nodes = targeted(self.on.as_ref(), cluster, history);
        let clients = self.clients.iter().filter(|it| match it.machine() {
            Some(node) => nodes.contains(&node.as_str()),
            None => self.on.is_none(),
        });
        let each = clients.filter_map(|client| {
            let what = format!("write of {client}");
            let all = history.app(client);
            let from = observations::running_since(client, history, since)?;
            let last = self.state.last_write(&what, all, history, from);
            Some(last.map_or_else(Evaluation::Unknown, |last| {
                evaluate(&what, all, last, since)
            }))
        });
        let each: Vec<Evaluation> = each.collect();
        if each.is_empty() {
            let reason = format!("none of these nodes runs a client of {}", self.of);
            return Err(Unknown::new(Obstacle::Quorate, reason));
        }
        Ok(Evaluation::all(each))
    }

    async fn test(&self, context: &TestContext<'_>) -> TestOutcome {
        let history = &context.history;
        let evaluation = match context.applications.iter().find(|it| it.name == self.of) {
            Some(application) => {
                let audit = application
                    .audit(|node| history.cut_off(node.as_str(), context.cluster).is_ongoing());
                let audit = audit.await;
                audit.map_or_else(Evaluation::Unknown, |audit| present(&audit))
            }
            None => Evaluation::unknown(Obstacle::Quorate, "its clients have not started"),
        };
        (evaluation, Json::Null)
    }
}

impl WritesAre {
    /// The last write of a client of an application that is evidence for a step.
    fn last_write<'a>(
        self,
        what: &str,
        all: &'a [Request],
        history: &History,
        since: Moment,
    ) -> Result<&'a Request, Unknown> {
        // A client sends no other write while an earlier one keeps it waiting, so that one counts.
        // But only a new write can show that writes are acknowledged now.
        let first = all.get(all.partition_point(|it| it.done < since));
        let counts =
            |it: &&Request| it.done - since >= STOPPED && (!it.ok || self == Self::Stopped);
        let from = first.filter(counts).map_or(since, |it| it.sent.min(since));
        // After a write has timed out, the next one may take as long.
        let waited = all
            .last()
            .filter(|it| !it.ok)
            .map_or(Duration::ZERO, Request::latency);
        let lifetime = SLOW_OBSERVATION_AGE.max(waited + observations::ANSWER);
        observations::last_request(what, all, lifetime, history, from)
    }
}

/// Whether an audit has found all acknowledged writes.
fn present(audit: &WritesAudit) -> Evaluation {
    if audit.acknowledged == 0 {
        return Evaluation::unknown(
            Obstacle::TooEarly,
            format!("no write to {} has been acknowledged yet", audit.subject()),
        );
    }
    Evaluation::unless(wrong(audit))
}

/// Judges the writes of one client since the step began: from what to call one of them, all that it
/// has sent, the last of them, and the time at which the step began.
type Evaluator = fn(&str, &[Request], &Request, Moment) -> Evaluation;

/// Whether the latest write was acknowledged.
fn acknowledged(what: &str, _: &[Request], last: &Request, _: Moment) -> Evaluation {
    let failure = || format!("the last {what} was not acknowledged: {}", last.why());
    Evaluation::unless((!last.ok).then(failure))
}

/// Whether the latest writes since the step began have all failed, for long enough.
fn stopped(what: &str, all: &[Request], last: &Request, since: Moment) -> Evaluation {
    let mut writes = between(all, since, Moment::NEVER);
    // The answer to an earlier write may be on its way when the step begins, but not for long.
    let is_of_step = |it: &Request| it.sent >= since || it.done - since >= STOPPED;
    let mut ended = all.iter().rev().take_while(|it| it.done >= since);
    if let Some(write) = ended.find(|it| it.ok && is_of_step(it)) {
        let first_failure = writes.find(|it| it.sent > write.sent);
        if first_failure.is_some_and(|it| last.done - it.sent.max(write.done) >= STOPPED) {
            return Evaluation::True;
        }
        return Evaluation::fails(format!(
            "a {what} was acknowledged {} into the step",
            time(write.done - since)
        ));
    }
    let tried = last.done - writes.next().unwrap_or(last).sent;
    if tried >= STOPPED {
        return Evaluation::True;
    }
    let reason = format!(
        "writes have been tried for only {} since the step began; it takes {} to tell",
        time(tried),
        whole_seconds(STOPPED)
    );
    Evaluation::unknown(Obstacle::TooEarly, reason)
}

/// What is wrong with the acknowledged writes, if anything.
pub(super) fn wrong(audit: &WritesAudit) -> Option<String> {
    let WritesAudit {
        acknowledged,
        lost,
        out_of_order,
        leftover,
        examples,
        ..
    } = audit;
    let what = match (lost, out_of_order) {
        (0, 0) => None,
        (lost, 0) => Some(format!("{lost} lost")),
        (0, out_of_order) => Some(format!("{out_of_order} out of order")),
        (lost, out_of_order) => Some(format!("{lost} lost, {out_of_order} out of order")),
    };
    let subject = audit.subject();
    let what =
        what.map(|what| format!("{what} of {acknowledged} acknowledged writes to {subject}"));
    let writes = if *leftover == 1 {
        "write from after the snapshot is"
    } else {
        "writes from after the snapshot are"
    };
    let leftover = (*leftover > 0).then(|| format!("{leftover} {writes} still there"));
    let wrong: Vec<String> = what.into_iter().chain(leftover).collect();
    (!wrong.is_empty()).then(|| format!("{} ({})", wrong.join("; "), examples.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::tests::history_builder::HistoryBuilder;

    #[test]
    fn a_write_that_hangs_when_a_step_begins_decides_whether_writes_have_stopped() {
        let since = Moment::from_secs(10.0);
        for ok in [true, false] {
            let HistoryBuilder(history) = HistoryBuilder::default().sample(9.0, 15.0, ok);
            let all = &history.requests;
            let last = WritesAre::Stopped
                .last_write(WRITE, all, &history, since)
                .unwrap();
            assert_eq!(stopped(WRITE, all, last, since) == Evaluation::True, !ok);
        }
    }

    #[test]
    fn a_write_that_has_timed_out_counts_until_the_next_one_should_have() {
        for (now, counts) in [(115.0, true), (135.0, false)] {
            let HistoryBuilder(history) = HistoryBuilder::default()
                .sample(1.0, 61.0, false)
                .listed(now);
            let last = WritesAre::Acknowledged.last_write(
                WRITE,
                &history.requests,
                &history,
                Moment::START,
            );
            assert_eq!(last.is_ok(), counts);
        }
    }

    #[test]
    fn writes_are_present_if_some_were_acknowledged_and_none_is_lost() {
        let evaluated = |acknowledged, lost| {
            let server = "master1".to_owned();
            present(&WritesAudit {
                server,
                acknowledged,
                lost,
                ..WritesAudit::default()
            })
        };
        assert!(matches!(evaluated(0, 0), Evaluation::Unknown(_)));
        assert_eq!(evaluated(2, 0), Evaluation::True);
        assert!(matches!(evaluated(2, 1), Evaluation::False(_)));
    }
}
