//! The `writes` check, which tests whether writes to the API or to an application are acknowledged,
//! have stopped, or can still be read back.

use std::time::Duration;

use async_trait::async_trait;
use quorate_model::event::WritesAudit;
use quorate_model::history::{History, Request, between};
use quorate_model::text::{time, whole_seconds};
use quorate_model::{
    ClientId, Cluster, Evaluation, Moment, Obstacle, StepTarget, Subject, SymptomKind, Unknown,
};
use quorate_syntax::Problems;
use quorate_syntax::table::{Field, Keywords};

use super::definition::{
    CheckSpec, Definition, IN_A_STEP, ProbeContext, ProbeOutcome, latest_probe, target_machines,
};
use super::key::{CheckYaml, Key, NODES};
use super::observations::SLOW_OBSERVATION_AGE;
use super::statement::Check;
use super::{clients, observations};

/// How long all writes must fail before they are considered stopped.
const STOPPED_AFTER: Duration = Duration::from_secs(2);

const WRITE: &str = "write to the API";

static STATES: Keywords<WritesAre> = Keywords {
    display_name: "a write state",
    keywords: &[
        ("acknowledged", WritesAre::Acknowledged),
        ("stopped", WritesAre::Stopped),
        ("present", WritesAre::Present),
    ],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "writes: acknowledged",
        "Writes to the API or to an application are `acknowledged`, `stopped` (all fail) or \
         `present` (none is lost)",
        || clients::WRITES.schema(),
    )],
    doc: "\
        An application's client sends one write at a time, so a hanging write blocks the next \
        one. A write sent before the step can therefore affect the check: if that write hangs for \
        at least 2 s into the step and then fails, `acknowledged` is false.\n\n\
        `stopped` becomes true when all writes have failed for 2 s. In a `hold`, a single \
        acknowledged write fails the step. For example, `hold: { writes: stopped, for: 30s }` \
        verifies that a cluster without quorum accepts no writes.",
    decode: |yaml, problems| clients::WRITES.read(yaml, problems, decode),
};

fn decode(yaml: &CheckYaml<'_>, problems: &mut Problems) -> Option<Check> {
    let state = yaml
        .read_keyword("is", &STATES, problems)
        .unwrap_or(WritesAre::Acknowledged);
    if let Some(from) = yaml.get("from")
        && (yaml.get("of").is_none() || state == WritesAre::Present)
    {
        problems
            .error(
                &from.place,
                "`from` requires `of`, and cannot be used with `present`",
            )
            .fix("remove `from`");
    }
    let Some(of) = yaml.get("of") else {
        return Some(Check::new(state));
    };
    let (of, clients) = clients::decode_of(of, yaml.scope, problems)?;
    Some(Check::new(WritesTo {
        state,
        of,
        on: yaml.read_machine_target("from", NODES, problems),
        clients: clients.to_vec(),
    }))
}

/// The expected state of writes. As a check, it applies to the writes to the API.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum WritesAre {
    /// The latest write was acknowledged.
    Acknowledged,
    /// All recent writes have failed.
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
                    probe_id: Some("writes".to_owned()),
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
            Self::Acknowledged => evaluate_acknowledged,
            Self::Stopped => evaluate_stopped,
            Self::Present => return latest_probe(&self.spec(), history, since),
        };
        let (last, _) =
            observations::requests(WRITE, history.clients.api_writes(), history, since)?;
        Ok(evaluate(WRITE, history.clients.api_writes(), last, since))
    }

    async fn probe(&self, context: &ProbeContext<'_>) -> ProbeOutcome {
        match context.observers.audit().await {
            Ok(audit) => evaluate_present(&audit).into(),
            Err(unknown) => Evaluation::Unknown(unknown).into(),
        }
    }
}

/// Asserts the state of the writes to an application.
#[derive(Debug, Clone)]
struct WritesTo {
    state: WritesAre,
    of: String,
    /// The nodes whose clients are checked. `None` means all clients.
    on: Option<StepTarget>,
    clients: Vec<ClientId>,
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
                probe_id: Some(format!("writes {}", self.of)),
                ..CheckSpec::new(
                    SymptomKind::DataLost,
                    format!("all acknowledged writes to {of} present"),
                )
            },
        };
        let client = ClientId::Writer(self.of.clone(), None);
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
            WritesAre::Acknowledged => evaluate_acknowledged,
            WritesAre::Stopped => evaluate_stopped,
            WritesAre::Present => return latest_probe(&self.spec(), history, since),
        };
        let nodes = target_machines(self.on.as_ref(), cluster, history);
        let clients = self.clients.iter().filter(|client| match client.machine() {
            Some(node) => nodes.contains(node),
            None => self.on.is_none(),
        });
        let each = clients.filter_map(|client| {
            let what = format!("write of {client}");
            let all = history.clients.requests_of(client);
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

    async fn probe(&self, context: &ProbeContext<'_>) -> ProbeOutcome {
        let evaluation = match context
            .applications
            .iter()
            .find(|application| application.name == self.of)
        {
            Some(application) => {
                let audit = application.audit(|node| {
                    let history = context.history.borrow();
                    history.cut_off_periods(node, context.cluster).is_ongoing()
                });
                let audit = audit.await;
                audit.map_or_else(Evaluation::Unknown, |audit| evaluate_present(&audit))
            }
            None => Evaluation::unknown(
                Obstacle::Quorate,
                "the application's clients have not started",
            ),
        };
        evaluation.into()
    }
}

impl WritesAre {
    /// Returns the last write of an application's client, provided that it is valid for the step
    /// that began at `since`.
    fn last_write<'a>(
        self,
        what: &str,
        all: &'a [Request],
        history: &History,
        since: Moment,
    ) -> Result<&'a Request, Unknown> {
        // A hung write from before the step blocks the client, so its result applies to the step.
        // However, only a new write can prove that writes are acknowledged now.
        let first = all.get(all.partition_point(|write| write.done < since));
        let counts = |write: &&Request| {
            write.done - since >= STOPPED_AFTER && (!write.ok || self == Self::Stopped)
        };
        let from = first
            .filter(counts)
            .map_or(since, |write| write.sent.min(since));
        // After one write has timed out, the next may take just as long.
        let waited = all
            .last()
            .filter(|write| !write.ok)
            .map_or(Duration::ZERO, Request::latency);
        let max_age = SLOW_OBSERVATION_AGE.max(waited + observations::MAX_RESPONSE_AGE);
        observations::last_request(what, all, max_age, history, from)
    }
}

/// True if the audit found all acknowledged writes.
fn evaluate_present(audit: &WritesAudit) -> Evaluation {
    if audit.acknowledged == 0 {
        return Evaluation::unknown(
            Obstacle::TooEarly,
            format!("no write to {} has been acknowledged yet", audit.subject()),
        );
    }
    Evaluation::from_problem(describe_anomalies(audit))
}

/// Evaluates the writes of one client. The arguments are the description of a single write, all of
/// the client's writes, its last write, and the start of the step.
type Evaluator = fn(&str, &[Request], &Request, Moment) -> Evaluation;

/// True if the latest write was acknowledged.
fn evaluate_acknowledged(what: &str, _: &[Request], last: &Request, _: Moment) -> Evaluation {
    let failure = || {
        format!(
            "the last {what} was not acknowledged: {}",
            last.error_message()
        )
    };
    Evaluation::from_problem((!last.ok).then(failure))
}

/// True if the most recent writes of the step have all failed for at least [`STOPPED_AFTER`].
fn evaluate_stopped(what: &str, all: &[Request], last: &Request, since: Moment) -> Evaluation {
    let mut writes = between(all, since, Moment::NEVER);
    // An earlier write may still be in flight when the step begins. Ignore it if it completes
    // quickly.
    let is_of_step = |write: &Request| write.sent >= since || write.done - since >= STOPPED_AFTER;
    let mut ended = all.iter().rev().take_while(|write| write.done >= since);
    if let Some(write) = ended.find(|write| write.ok && is_of_step(write)) {
        let first_failure = writes.find(|later| later.sent > write.sent);
        if first_failure
            .is_some_and(|failure| last.done - failure.sent.max(write.done) >= STOPPED_AFTER)
        {
            return Evaluation::True;
        }
        return Evaluation::fails(format!(
            "a {what} was acknowledged {} into the step",
            time(write.done - since)
        ));
    }
    let attempted = last.done - writes.next().unwrap_or(last).sent;
    if attempted >= STOPPED_AFTER {
        return Evaluation::True;
    }
    let reason = format!(
        "writes have been attempted for only {} since the step began, but `stopped` requires {}",
        time(attempted),
        whole_seconds(STOPPED_AFTER)
    );
    Evaluation::unknown(Obstacle::TooEarly, reason)
}

/// Describes the lost, reordered and leftover writes in an audit, or returns `None` if there are
/// none.
pub(super) fn describe_anomalies(audit: &WritesAudit) -> Option<String> {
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
    let leftover = (*leftover > 0).then(|| format!("{leftover} {writes} still present"));
    let anomalies: Vec<String> = what.into_iter().chain(leftover).collect();
    (!anomalies.is_empty()).then(|| format!("{} ({})", anomalies.join("; "), examples.join(", ")))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::check::tests::history_builder::HistoryBuilder;

    #[test]
    fn stopped_uses_write_in_flight_at_step_start() {
        let since = Moment::from_secs(10.0);
        for ok in [true, false] {
            let HistoryBuilder(history) = HistoryBuilder::default().sample(9.0, 15.0, ok);
            let all = history.clients.api_reads();
            let last = WritesAre::Stopped
                .last_write(WRITE, all, &history, since)
                .unwrap();
            assert_eq!(
                evaluate_stopped(WRITE, all, last, since) == Evaluation::True,
                !ok
            );
        }
    }

    #[test]
    fn last_write_stays_valid_for_another_timeout() {
        for (now, counts) in [(115.0, true), (135.0, false)] {
            let HistoryBuilder(history) = HistoryBuilder::default()
                .sample(1.0, 61.0, false)
                .listed(now);
            let last = WritesAre::Acknowledged.last_write(
                WRITE,
                history.clients.api_reads(),
                &history,
                Moment::START,
            );
            assert_eq!(last.is_ok(), counts);
        }
    }

    #[test]
    fn present_requires_acknowledged_writes_and_no_losses() {
        let evaluated = |acknowledged, lost| {
            let server = "master1".to_owned();
            evaluate_present(&WritesAudit {
                server,
                acknowledged,
                lost,
                ..WritesAudit::default()
            })
        };
        assert_matches!(evaluated(0, 0), Evaluation::Unknown(_));
        assert_eq!(evaluated(2, 0), Evaluation::True);
        assert_matches!(evaluated(2, 1), Evaluation::False(_));
    }
}
