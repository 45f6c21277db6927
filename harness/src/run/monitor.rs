//! Follows the events of a run, and waits for checks while it watches the invariants.

use std::pin::{Pin, pin};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Sleep;
use tokio_util::sync::CancellationToken;

use super::failure::{Failure, Result, broken};
use crate::check::{self, Judgement, Violation};
use crate::check::{Check, Invariant};
use crate::event::What;
use crate::history::History;
use crate::model::Topology;
use crate::record::{Recorder, Span};

/// Keeps the history of the cluster up to date until the monitor is dropped.
#[derive(Debug)]
pub(super) struct Monitor {
    topology: Topology,
    invariants: Vec<Invariant>,
    recorder: Recorder,
    cancel: CancellationToken,
    known: watch::Receiver<Known>,
    /// When the invariants started to apply, in seconds since the start of the run.
    armed: Arc<OnceLock<f64>>,
    task: JoinHandle<()>,
}

/// What is known about the cluster and the invariants.
#[derive(Debug, Default)]
struct Known {
    history: History,
    /// How an invariant was violated.
    violation: Option<String>,
    /// Invariants without any data yet.
    unjudged: Vec<Invariant>,
}

impl Monitor {
    /// Starts following the events. The invariants are watched after [`Monitor::arm`].
    pub(super) fn start(
        recorder: &Recorder,
        invariants: Vec<Invariant>,
        topology: Topology,
        cancel: CancellationToken,
    ) -> Self {
        let (sender, known) = watch::channel(Known { unjudged: invariants.clone(), ..Known::default() });
        let armed = Arc::new(OnceLock::new());
        let mut events = recorder.follow();
        let since = Arc::clone(&armed);
        let log = recorder.clone();
        let (watched, machines) = (invariants.clone(), topology.clone());
        let task = tokio::spawn(async move {
            while let Some(event) = events.recv().await {
                sender.send_modify(|Known { history, violation, unjudged }| {
                    history.apply(&event);
                    let Some(since) = since.get().copied() else { return };
                    if violation.is_some() || !is_observation(&event.what) {
                        return;
                    }
                    let violated = |it| Some((it, check::violation(it, &machines, history, since)?));
                    if let Some((invariant, found)) = watched.iter().find_map(violated) {
                        // The step ends as soon as somebody reads this, so the log must have it before.
                        log.record(violation_event(invariant, &found, since));
                        *violation = Some(found.message);
                    }
                    unjudged.retain(|invariant| !check::is_judged(invariant, &machines, history, since));
                });
            }
        });
        Self { topology, invariants, recorder: recorder.clone(), cancel, known, armed, task }
    }

    /// Watches the invariants from now on. Returns whether this was the first call; later ones do nothing.
    pub(super) fn arm(&self) -> bool {
        self.armed.set(self.recorder.now()).is_ok()
    }

    /// Fails if an invariant has been violated.
    pub(super) fn no_violation(&self) -> Result<()> {
        self.known.borrow().violation.clone().map_or(Ok(()), |violation| Err(Failure::Violated(violation)))
    }

    /// Waits until an invariant is violated.
    pub(super) async fn violation(&self) {
        // The sender lives as long as the monitor.
        let _ = self.known.clone().wait_for(|known| known.violation.is_some()).await;
    }

    /// The history up to now.
    pub(super) fn history(&self) -> History {
        self.known.borrow().history.clone()
    }

    /// Waits until `find` finds something in the history.
    pub(super) async fn find<T>(&self, find: impl Fn(&History) -> Option<T>) -> T {
        let mut known = self.known.clone();
        loop {
            if let Some(found) = find(&known.borrow_and_update().history) {
                return found;
            }
            if known.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Waits until a check is true, judging only by data from `since` on. The span reports what is still missing.
    pub(super) async fn until(&self, check: &Check, since: f64, within: Duration, span: &Span) -> Result<()> {
        let (mut known, mut deadline) = (self.known.clone(), pin!(tokio::time::sleep(within)));
        let (mut missing, mut missing_since) = (String::new(), since);
        loop {
            let (reason, is_unknown) = match self.judge(check, since, &mut known) {
                Judgement::Holds => return Ok(()),
                Judgement::NotYet(reason) => (reason, false),
                Judgement::Unknown(reason) => (reason, true),
            };
            if reason != missing {
                span.progress(&reason);
                (missing, missing_since) = (reason, known.borrow().history.now.max(since));
            }
            if self.is_over(deadline.as_mut(), &mut known).await? {
                // The observers watch everything else, and can tell an API that does not answer from a missing measurement.
                if is_unknown && check.facts().always_tested {
                    return Err(broken(format!("Quorate could not test this in time: {missing}")));
                }
                let missing = format!("{missing} (since {missing_since:.1} s)");
                return Err(self.unmet(check, missing, since));
            }
        }
    }

    /// Lets time pass. Fails as soon as the check, if there is one, is false.
    pub(super) async fn hold(&self, check: Option<&Check>, since: f64, time: Duration) -> Result<()> {
        let (mut known, mut end) = (self.known.clone(), pin!(tokio::time::sleep(time)));
        loop {
            if let Some(check) = check
                && let Judgement::NotYet(reason) = self.judge(check, since, &mut known)
            {
                return Err(self.unmet(check, reason, since));
            }
            if self.is_over(end.as_mut(), &mut known).await? {
                return Ok(());
            }
        }
    }

    fn judge(&self, check: &Check, since: f64, known: &mut watch::Receiver<Known>) -> Judgement {
        check::judge(check, &self.topology, &known.borrow_and_update().history, since)
    }

    /// Waits for the next event or the end of a step, and returns whether it was the end. Fails if an invariant is violated.
    async fn is_over(&self, end: Pin<&mut Sleep>, known: &mut watch::Receiver<Known>) -> Result<bool> {
        self.no_violation()?;
        tokio::select! {
            changed = known.changed() => changed.map(|()| false).map_err(broken),
            () = self.cancel.cancelled() => Err(Failure::Interrupted),
            () = end => Ok(true),
        }
    }

    /// The failure of a check. The step says what was expected, and the events say which faults were active.
    fn unmet(&self, check: &Check, reason: String, since: f64) -> Failure {
        Failure::Failed(match check::particulars(check, &self.topology, &self.known.borrow().history, since) {
            Some(details) => format!("{reason}; {details}"),
            None => reason,
        })
    }

    /// Judges all invariants at the end, after the last write. Waits up to `patience` for missing data.
    pub(super) async fn verdict(&self, patience: Duration) -> Result<()> {
        let (mut known, latest) = (self.known.clone(), self.recorder.latest());
        let complete = known.wait_for(|Known { history, violation, unjudged }| {
            history.now >= latest && (violation.is_some() || unjudged.is_empty())
        });
        let _ = tokio::time::timeout(patience, complete).await;
        let Known { history, violation, unjudged } = &*self.known.borrow();
        if let Some(violation) = violation {
            return Err(Failure::Violated(violation.clone()));
        }
        let since = self.armed.get().copied();
        let violated =
            |invariant| Some((invariant, check::final_violation(invariant, &self.topology, history, since?)?));
        if let Some((invariant, violation)) = self.invariants.iter().find_map(violated) {
            self.recorder.record(violation_event(invariant, &violation, since.unwrap_or_default()));
            return Err(Failure::Violated(violation.message));
        }
        // An earlier audit says nothing about later writes.
        let is_audited =
            since.is_some_and(|it| check::is_judged(&Invariant::WritesNoneLost, &self.topology, history, it));
        let is_unjudged = |invariant: &&Invariant| {
            unjudged.contains(invariant) || **invariant == Invariant::WritesNoneLost && !is_audited
        };
        let unjudged: Vec<String> = self.invariants.iter().filter(is_unjudged).map(ToString::to_string).collect();
        if unjudged.is_empty() {
            Ok(())
        } else {
            Err(Failure::Failed(format!("no data to judge: {}", unjudged.join("; "))))
        }
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.task.abort();
    }
}

fn violation_event(invariant: &Invariant, violation: &Violation, since: f64) -> What {
    let (message, since) = (violation.message.clone(), violation.began.map(|began| began.max(since)));
    What::Violation { invariant: invariant.to_string(), message, since }
}

/// Whether an event says something about the cluster, not only about the run.
fn is_observation(what: &What) -> bool {
    !matches!(what, What::Progress { .. } | What::SpanStarted { .. } | What::SpanEnded { .. } | What::Notice { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::ApiIs;
    use crate::event::{Phase, WritesAudit};
    use crate::scenario::{LoadOptions, load_topology};

    #[tokio::test]
    async fn an_audit_says_nothing_about_later_writes() {
        let (recorder, topology) = (Recorder::unwritten(), load_topology(None, &LoadOptions::default()).unwrap());
        let monitor = Monitor::start(&recorder, vec![Invariant::WritesNoneLost], topology, CancellationToken::new());
        monitor.arm();
        let write = |seq| What::Write {
            seq,
            object: format!("w-{seq}"),
            acknowledged: true,
            revision: None,
            latency_ms: 0.0,
            error: None,
        };
        recorder.record(write(1));
        recorder.record(What::WritesAudit(WritesAudit {
            server: "master1".into(),
            acknowledged: 1,
            last: 1,
            lost: 0,
            disordered: 0,
            leftover: 0,
            examples: Vec::new(),
        }));
        assert_eq!(monitor.verdict(Duration::from_secs(60)).await, Ok(()));
        recorder.record(write(2));
        monitor.find(|history| history.writes.get(1).map(drop)).await;
        let reason = monitor.verdict(Duration::from_secs(60)).await.unwrap_err().reason();
        assert!(reason.starts_with("no data to judge"), "{reason}");
    }

    #[tokio::test]
    async fn connections_that_nobody_could_test_say_nothing_about_the_cluster() {
        let (recorder, topology) = (Recorder::unwritten(), load_topology(None, &LoadOptions::default()).unwrap());
        let monitor = Monitor::start(&recorder, Vec::new(), topology, CancellationToken::new());
        let span = recorder.span(Phase::Scenario, "expect");
        let ended = async |check| monitor.until(&check, 0.0, Duration::from_millis(1), &span).await.unwrap_err();
        let untested = ended(Check::DnsResolves).await;
        assert!(matches!(untested, Failure::Broken(_)), "{untested:?}");
        let silent = ended(Check::Api(ApiIs::Reachable)).await;
        assert!(matches!(silent, Failure::Failed(_)), "{silent:?}");
    }
}
