//! Whether writes through the balancer are acknowledged, and whether acknowledged writes are still there.

use std::time::Duration;

use async_trait::async_trait;
use serde_json::Value as Json;

use super::definition::latest_test;
use super::invariant::too_long;
use super::{Check, Definition, Facts, IN_A_STEP, Judgement, Key, TestContext, Tested, Violation};
use crate::event::WritesAudit;
use crate::history::{History, Request, between};
use crate::model::{Service, Topology};
use crate::syntax::duration::format_duration;
use crate::syntax::table::{Field, Words};

/// After this many seconds without an acknowledgement, writes count as stopped.
const STOPPED: f64 = 2.0;

pub(super) static STATES: Words<WritesAre> = Words {
    what: "a write state",
    words: &[
        ("acknowledged", WritesAre::Acknowledged),
        ("stopped", WritesAre::Stopped),
        ("present", WritesAre::Present),
    ],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "writes: acknowledged",
        "`acknowledged`: the latest write through the balancer succeeded. `stopped`: no write has succeeded \
             since the step began. `present`: all acknowledged writes can be read back",
        || STATES.schema(),
    )],
    decode: |given, problems| given.word("writes", &STATES, problems).map(Check::Writes),
};

/// The state of the writes through the balancer.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum WritesAre {
    /// The latest one was acknowledged.
    Acknowledged,
    /// None has been acknowledged since the step began.
    Stopped,
    /// No acknowledged write is missing.
    Present,
}

#[async_trait(?Send)]
impl Definition for WritesAre {
    fn facts(&self) -> Facts<'_> {
        match self {
            Self::Acknowledged => {
                Facts { needs: Some(Service::Haproxy), ..Facts::new("writes through the balancer acknowledged") }
            }
            Self::Stopped => Facts {
                negated: Some("some write through the balancer acknowledged"),
                instead_of_always: Some(IN_A_STEP),
                ..Facts::new("no write through the balancer acknowledged")
            },
            Self::Present => {
                let instead_of_always = Some("write `writes: { none-lost: true }`");
                Facts { instead_of_always, ..Facts::new("all acknowledged writes present") }
            }
        }
    }

    fn judge(&self, _: &Topology, history: &History, since: f64) -> Judgement {
        match self {
            Self::Acknowledged => acknowledged(history, since),
            Self::Stopped => stopped(history, since),
            Self::Present => latest_test(&self.facts().words, history, since),
        }
    }

    async fn test(&self, context: &TestContext<'_>) -> Option<Tested> {
        if *self != Self::Present {
            return None;
        }
        let audit = context.observers.audit(drop).await;
        let judgement = match wrong(&audit) {
            _ if audit.acknowledged == 0 => Judgement::Unknown("no write has been acknowledged yet".into()),
            None => Judgement::Holds,
            Some(wrong) => Judgement::NotYet(wrong),
        };
        Some((judgement, Json::Null))
    }
}

/// Whether the latest write was acknowledged.
fn acknowledged(history: &History, since: f64) -> Judgement {
    match sent_since(history, since).next_back() {
        Some(write) if write.ok => Judgement::Holds,
        Some(write) => {
            let error = write.error.as_deref().unwrap_or("no reason given");
            Judgement::NotYet(format!("the last write through the balancer was not acknowledged: {error}"))
        }
        None => Judgement::Unknown("no write has finished since the step began".into()),
    }
}

/// Whether writes were tried since the step began and none was acknowledged.
fn stopped(history: &History, since: f64) -> Judgement {
    let mut writes = sent_since(history, since);
    if let Some(write) = writes.clone().rfind(|write| write.ok) {
        return Judgement::NotYet(format!("a write that was sent at {:.1} s was acknowledged", write.sent));
    }
    let first = writes.next();
    let tried = first.map_or(0.0, |first| writes.next_back().unwrap_or(first).done - first.sent);
    if tried >= STOPPED {
        return Judgement::Holds;
    }
    Judgement::Unknown(format!(
        "writes have been tried for only {tried:.1} s since the step began; it takes {STOPPED} s to tell"
    ))
}

/// What is wrong with the acknowledged writes, if anything.
pub(super) fn lost(history: &History) -> Option<String> {
    history.audit.as_ref().and_then(|audit| wrong(audit))
}

/// A pause between writes that is too long, if there is one. The current one counts if the latest write failed.
pub(super) fn pause(bound: Duration, history: &History, since: f64) -> Option<Violation> {
    let acknowledged = history.writes.iter().filter(|write| write.ok).map(|write| write.done);
    let current = history.writes.last().filter(|write| !write.ok).map(|_| history.now);
    let ends = acknowledged.clone().skip(1).chain(current);
    let (from, to) = too_long(acknowledged.zip(ends), bound, since)?;
    let errors = sent_since(history, from).rev().filter(|write| write.sent <= to);
    let error = errors.filter_map(|write| write.error.as_deref()).next().unwrap_or("no reason given");
    let (seconds, bound) = (to - from, format_duration(bound));
    let message = format!("no write was acknowledged for {seconds:.1} s (limit {bound}); last error: {error}");
    Some(Violation { message, began: Some(from) })
}

fn sent_since(history: &History, since: f64) -> impl DoubleEndedIterator<Item = &Request> + Clone {
    between(&history.writes, since, f64::INFINITY)
}

/// Whether all acknowledged writes have been read back.
pub(super) fn is_audited(history: &History) -> bool {
    let acknowledged = history.writes.iter().filter(|write| write.ok).count();
    history.audit.as_ref().is_some_and(|audit| audit.acknowledged > 0 && audit.acknowledged >= acknowledged)
}

fn wrong(audit: &WritesAudit) -> Option<String> {
    let WritesAudit { acknowledged, lost, disordered, leftover, examples, .. } = audit;
    let what = match (lost, disordered) {
        (0, 0) => None,
        (lost, 0) => Some(format!("{lost} lost")),
        (0, disordered) => Some(format!("{disordered} out of order")),
        (lost, disordered) => Some(format!("{lost} lost, {disordered} out of order")),
    };
    let what = what.map(|what| format!("{what} of {acknowledged} acknowledged writes"));
    let writes = if *leftover == 1 { "write from after the snapshot is" } else { "writes from after the snapshot are" };
    let leftover = (*leftover > 0).then(|| format!("{leftover} {writes} still there"));
    let wrong: Vec<String> = what.into_iter().chain(leftover).collect();
    (!wrong.is_empty()).then(|| format!("{} ({})", wrong.join("; "), examples.join(", ")))
}
