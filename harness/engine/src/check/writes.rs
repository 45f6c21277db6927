//! Whether writes through the balancer are acknowledged, and whether acknowledged writes are still
//! there.

use async_trait::async_trait;
use serde_json::{Value as Json, json};

use super::definition::{CheckSpec, Definition, IN_A_STEP, TestContext, Tested, latest_test};
use super::evidence;
use super::key::Key;
use super::statement::Check;
use crate::event::WritesAudit;
use crate::history::History;
use crate::model::{Doubt, Judgement, Obstacle, Service, Topology};
use crate::syntax::table::{Field, Words};
use crate::written;

/// After this many seconds without an acknowledgement, writes count as stopped.
const STOPPED: f64 = 2.0;

const WRITE: &str = "write to the API";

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
        "`acknowledged`: the latest write to the API succeeded. `stopped`: no write has succeeded \
             since the step began. `present`: all acknowledged writes can be read back",
        || STATES.schema(),
    )],
    decode: |given, problems| given.word("writes", &STATES, problems).map(Check::new),
};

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
                needs: Some(Service::Haproxy),
                ..CheckSpec::new("writes to the API acknowledged")
            },
            Self::Stopped => CheckSpec {
                negated: Some("some write to the API acknowledged"),
                instead_of_always: Some(IN_A_STEP),
                ..CheckSpec::new("no write to the API acknowledged")
            },
            Self::Present => {
                let instead_of_always = Some("write `writes: { none-lost: true }`");
                CheckSpec {
                    instead_of_always,
                    is_tested: true,
                    ..CheckSpec::new("all acknowledged writes to the API present")
                }
            }
        }
    }

    fn judge(&self, _: &Topology, history: &History, since: f64) -> Result<Judgement, Doubt> {
        match self {
            Self::Acknowledged => acknowledged(history, since),
            Self::Stopped => stopped(history, since),
            Self::Present => latest_test(&self.spec().words, history, since),
        }
    }

    async fn test(&self, context: &TestContext<'_>) -> Tested {
        (
            context
                .observers
                .audit()
                .await
                .map_or_else(Judgement::Unknown, |audit| present(&audit)),
            Json::Null,
        )
    }
}

/// Whether an audit has found all acknowledged writes.
fn present(audit: &WritesAudit) -> Judgement {
    if audit.acknowledged == 0 {
        return Judgement::unknown(
            Obstacle::TooEarly,
            "no write to the API has been acknowledged yet",
        );
    }
    Judgement::unless(wrong(audit))
}

/// Whether the latest write was acknowledged.
fn acknowledged(history: &History, since: f64) -> Result<Judgement, Doubt> {
    let (last, _) = evidence::requests(WRITE, &history.writes, history, since)?;
    Ok(Judgement::unless((!last.ok).then(|| {
        format!("the last {WRITE} was not acknowledged: {}", last.why())
    })))
}

/// Whether writes were tried since the step began and none was acknowledged.
fn stopped(history: &History, since: f64) -> Result<Judgement, Doubt> {
    let (last, mut writes) = evidence::requests(WRITE, &history.writes, history, since)?;
    if let Some(write) = writes.clone().rfind(|write| write.ok) {
        return Ok(Judgement::False(format!(
            "a {WRITE} that was sent at {:.1} s was acknowledged",
            write.sent
        )));
    }
    let tried = last.done - writes.next().unwrap_or(last).sent;
    if tried >= STOPPED {
        return Ok(Judgement::True);
    }
    let reason = format!(
        "writes have been tried for only {tried:.1} s since the step began; it takes {STOPPED} s to tell"
    );
    Err(Doubt::new(Obstacle::TooEarly, reason))
}

/// What is wrong with the acknowledged writes, if anything.
pub(super) fn lost(history: &History) -> Option<String> {
    history.audit.as_ref().and_then(|audit| wrong(audit))
}

/// Whether all acknowledged writes have been read back.
pub(super) fn is_audited(history: &History) -> bool {
    let acknowledged = history.writes.iter().filter(|write| write.ok).count();
    history
        .audit
        .as_ref()
        .is_some_and(|audit| audit.acknowledged > 0 && audit.acknowledged >= acknowledged)
}

fn wrong(audit: &WritesAudit) -> Option<String> {
    let WritesAudit {
        acknowledged,
        lost,
        disordered,
        leftover,
        examples,
        ..
    } = audit;
    let what = match (lost, disordered) {
        (0, 0) => None,
        (lost, 0) => Some(format!("{lost} lost")),
        (0, disordered) => Some(format!("{disordered} out of order")),
        (lost, disordered) => Some(format!("{lost} lost, {disordered} out of order")),
    };
    let what = what.map(|what| format!("{what} of {acknowledged} acknowledged writes to the API"));
    let writes = if *leftover == 1 {
        "write from after the snapshot is"
    } else {
        "writes from after the snapshot are"
    };
    let leftover = (*leftover > 0).then(|| format!("{leftover} {writes} still there"));
    let wrong: Vec<String> = what.into_iter().chain(leftover).collect();
    (!wrong.is_empty()).then(|| format!("{} ({})", wrong.join("; "), examples.join(", ")))
}

impl written::Check {
    /// Quorate's latest write to the API succeeded.
    ///
    /// YAML: `writes: acknowledged`
    pub fn writes_acknowledged() -> Self {
        Self(json!({ "writes": "acknowledged" }))
    }

    /// None of Quorate's writes to the API has succeeded since the step began, and they have failed
    /// for 2 s.
    ///
    /// YAML: `writes: stopped`
    pub fn writes_stopped() -> Self {
        Self(json!({ "writes": "stopped" }))
    }

    /// All of Quorate's acknowledged writes to the API can be read back. This cannot be an
    /// invariant.
    ///
    /// YAML: `writes: present`
    pub fn writes_present() -> Self {
        Self(json!({ "writes": "present" }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_present_if_some_were_acknowledged_and_none_is_lost() {
        let judged = |acknowledged, lost| {
            let server = "master1".to_owned();
            present(&WritesAudit {
                server,
                acknowledged,
                last: 0,
                lost,
                disordered: 0,
                leftover: 0,
                examples: Vec::new(),
            })
        };
        assert!(matches!(judged(0, 0), Judgement::Unknown(_)));
        assert_eq!(judged(2, 0), Judgement::True);
        assert!(matches!(judged(2, 1), Judgement::False(_)));
    }

    #[test]
    fn constructors_equal_their_yaml() {
        use crate::scenario::written_tests::assert_documented;
        use crate::written::Check;

        let values = [
            Check::writes_acknowledged(),
            Check::writes_stopped(),
            Check::writes_present(),
        ];
        assert_documented(include_str!("writes.rs"), &values);
    }
}
