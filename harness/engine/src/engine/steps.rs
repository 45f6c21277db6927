//! Takes the steps of a scenario file, or those that a Rust test asks for while it runs.
//!
//! A test can wait for several steps at once. Checks and the test's own steps then run side by
//! side. Faults and procedures take turns, because each is planned from the faults before it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::panic::Location;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio_util::sync::CancellationToken;

use super::failure::{Failure, Result, broken, end};
use super::{Engine, choice};
use crate::event::{Phase, What};
use crate::fault::{self, Fault, Peers, Verb};
use crate::model::{MachineName, Target};
use crate::plan;
use crate::problem::Problem;
use crate::process::slowness;
use crate::record::Span;
use crate::scenario::{Action, Step, Written, format_duration, place};
use crate::syntax::Scope;

/// What a test asks of the engine. If a step does not pass, the run ends without a reply.
#[derive(Debug)]
pub enum Request {
    /// Takes a step that a scenario file could have.
    Take {
        /// The step.
        step: Written,
        /// Gets the step once it has passed.
        reply: oneshot::Sender<Taken>,
    },
    /// Reverts the fault of an earlier step.
    Revert {
        /// The index of that step.
        of: usize,
        /// The code that asks for it.
        at: &'static Location<'static>,
        /// Gets the step once it has passed.
        reply: oneshot::Sender<Taken>,
    },
    /// Follows a step that consists of the test's own code.
    Own {
        /// The step.
        step: OwnStep,
        /// Gets the step once it has passed.
        reply: oneshot::Sender<Taken>,
    },
    /// The test has succeeded, and takes no more steps.
    Pass,
    /// The test's code has failed outside of a step.
    Fail {
        /// Why it has failed.
        reason: String,
        /// The line in the test's file, from 1.
        line: u32,
    },
}

/// A step that consists of the test's own code.
#[derive(Debug)]
pub struct OwnStep {
    /// What the step shows.
    pub title: String,
    /// The time limit.
    pub within: Duration,
    /// The line in the test's file, from 1.
    pub line: u32,
    /// What is still missing.
    pub progress: watch::Receiver<String>,
    /// Whether the code has succeeded, or why not.
    pub ended: oneshot::Receiver<Result<(), String>>,
}

/// A step that has passed.
#[derive(Debug)]
pub struct Taken {
    /// Its index, from 0.
    pub index: usize,
    /// The machines that it has acted on, if it is a fault.
    pub machines: Vec<MachineName>,
}

/// The title of the step that stands for the code between the steps of a test.
const OWN_CODE: &str = "the test's own code";

impl Engine<'_> {
    /// Takes the steps of a scenario file. They were recorded and checked before the run.
    pub(crate) async fn take_all(&self) -> Result<()> {
        for (index, step) in self.scenario.steps.iter().enumerate() {
            self.take(index, step, async { Ok(()) }).await?;
        }
        Ok(())
    }

    /// Takes a step, unless `admit` refuses it. Returns the machines of its fault.
    async fn take(
        &self,
        index: usize,
        step: &Step,
        admit: impl Future<Output = Result<()>>,
    ) -> Result<Vec<MachineName>> {
        let work = async |span: &Span| {
            admit.await?;
            self.step(index, step, span).await
        };
        self.as_step(index, step.line(), &step.to_string(), work)
            .await
    }

    /// Does some work as a step of the run: it has a span, and its failure names it.
    async fn as_step<T>(
        &self,
        index: usize,
        line: u32,
        title: &str,
        work: impl AsyncFnOnce(&Span) -> Result<T>,
    ) -> Result<T> {
        let span = self
            .recorder
            .span_about(Phase::Scenario, title.to_owned(), None, Some(index));
        let ended = end(&span, work(&span).await);
        let place = format!("step {} (line {line}, {title})", index + 1);
        ended.map_err(|failure| failure.map(|reason| format!("{place}: {reason}")))
    }
}

/// Serves the requests of a Rust test.
pub(crate) struct Server<'a, S> {
    engine: &'a Engine<'a>,
    /// Fails if the cluster does not support a step.
    supports: S,
    /// What the next step can refer to.
    scope: RefCell<Scope>,
    /// How many steps have begun.
    count: Cell<usize>,
    /// The faults and procedures so far by their index, with the machines that were chosen.
    changes: RefCell<BTreeMap<usize, Step>>,
    /// Held while a fault is injected or reverted, or a procedure runs.
    changing: Mutex<()>,
    /// Ends the steps that change nothing, once the run has failed.
    stop: CancellationToken,
    /// Whether the test's own code has failed, before anything else did.
    has_failed_itself: Cell<bool>,
}

impl<'a, S: AsyncFn(&Step) -> Result<()>> Server<'a, S> {
    pub(crate) fn new(engine: &'a Engine<'a>, scope: Scope, supports: S) -> Self {
        Self {
            engine,
            supports,
            scope: RefCell::new(scope),
            count: Cell::default(),
            changes: RefCell::default(),
            changing: Mutex::default(),
            stop: CancellationToken::new(),
            has_failed_itself: Cell::default(),
        }
    }

    /// Whether the run has failed only because of the test's own code.
    pub(crate) fn has_failed_itself(&self) -> bool {
        self.has_failed_itself.get()
    }

    /// Serves requests until the test has ended, or the run has failed.
    pub(crate) async fn serve(&self, mut requests: mpsc::UnboundedReceiver<Request>) -> Result<()> {
        let mut under_way = FuturesUnordered::new();
        let mut ended = loop {
            tokio::select! {
                // A step that is under way reports a violation or an interrupt itself.
                biased;
                Some(step) = under_way.next() => if let Err(failure) = step { break Err(failure) },
                failure = self.engine.aborted() => break Err(failure),
                request = requests.recv() => match request {
                    Some(Request::Pass) => break Ok(()),
                    Some(request) => under_way.push(self.handle(request)),
                    None => break Err(Failure::Interrupted),
                },
            }
        };
        // This tells the test to stop.
        drop(requests);
        loop {
            if ended.is_err() {
                self.stop.cancel();
            }
            match under_way.next().await {
                Some(step) => ended = ended.and(step),
                None => return ended,
            }
        }
    }

    async fn handle(&self, request: Request) -> Result<()> {
        let (taken, reply) = match request {
            Request::Take { step, reply } => {
                let step = step.step(&mut self.scope.borrow_mut());
                let step = step.map_err(|problems| broken(problems.brief()))?;
                (self.take(step).await?, reply)
            }
            Request::Revert { of, at, reply } => (self.revert(of, at).await?, reply),
            Request::Own { step, reply } => (self.follow(step).await?, reply),
            Request::Fail { reason, line } => {
                let index = self.plan(OWN_CODE, line, format!("{OWN_CODE} to succeed"));
                let fail = async |_: &Span| Err(self.own_failure(reason));
                return self.engine.as_step(index, line, OWN_CODE, fail).await;
            }
            Request::Pass => return Ok(()),
        };
        // The test may no longer wait for it.
        let _ = reply.send(taken);
        Ok(())
    }

    /// Records the next step, and returns its index.
    fn plan(&self, title: &str, line: u32, expects: impl Into<Option<String>>) -> usize {
        let index = self.count.replace(self.count.get() + 1);
        self.engine.recorder.record(What::StepPlanned {
            step: index,
            title: title.to_owned(),
            line,
            expects: expects.into(),
        });
        index
    }

    async fn take(&self, step: Step) -> Result<Taken> {
        match step.action {
            Action::Expect { .. } | Action::Hold { .. } => {
                self.unless_stopped(self.check(step)).await
            }
            Action::Fault(_) | Action::Run(_) => self.change(step).await,
        }
    }

    /// Takes a step that changes nothing.
    async fn check(&self, step: Step) -> Result<Taken> {
        let index = self.plan(&step.to_string(), step.line(), step.expects());
        // The plan knows only machines. If nothing was chosen, the check itself says so.
        let names_choice = step
            .check()
            .is_some_and(|it| matches!(it.spec().on, Some(Target::Chosen(_))));
        let admit = async {
            if names_choice {
                Ok(())
            } else {
                self.admit(&step).await
            }
        };
        let machines = self.engine.take(index, &step, admit).await?;
        Ok(Taken { index, machines })
    }

    /// Takes a fault or a procedure. Once it has begun, it is not stopped halfway.
    async fn change(&self, step: Step) -> Result<Taken> {
        let _turn = self
            .unless_stopped(async { Ok(self.changing.lock().await) })
            .await?;
        let index = self.plan(&step.to_string(), step.line(), None);
        let mut resolved = self.with_chosen_machines(step.clone());
        let machines = self
            .engine
            .take(index, &step, self.admit(&resolved))
            .await?;
        if let Action::Fault(fault) = &mut resolved.action {
            fault.on = Target::Machines(machines.clone());
        }
        self.changes.borrow_mut().insert(index, resolved);
        Ok(Taken { index, machines })
    }

    async fn revert(&self, of: usize, at: &Location<'_>) -> Result<Taken> {
        let injected = self
            .changes
            .borrow()
            .get(&of)
            .and_then(Step::fault)
            .cloned();
        let inverse = injected.and_then(|Fault { verb, on }| {
            let verb = fault::inverse(&verb)?;
            Some(Fault { verb, on })
        });
        match inverse {
            Some(fault) => {
                self.change(Step {
                    action: Action::Fault(fault),
                    place: place(at),
                })
                .await
            }
            // Such a fault was over as soon as it had happened.
            None => Ok(Taken {
                index: of,
                machines: Vec::new(),
            }),
        }
    }

    /// Refuses what `quorate validate` or the start of a run would refuse in a scenario file.
    async fn admit(&self, step: &Step) -> Result<()> {
        let topology = &self.engine.scenario.topology;
        plan::check_next(topology, self.changes.borrow().values(), step).map_err(broken)?;
        (self.supports)(step).await
    }

    /// Replaces `chosen` and the names of choices with their machines.
    fn with_chosen_machines(&self, mut step: Step) -> Step {
        let history = self.engine.monitor.history();
        let resolve = |target: &mut Target| {
            let machines = choice::known(target, &self.engine.scenario.topology, &history);
            if let Some(machines) = machines.filter(|machines| !machines.is_empty()) {
                *target = Target::Machines(machines);
            }
        };
        let fault = match &mut step.action {
            Action::Fault(fault) => Some(fault),
            Action::Run(procedure) => {
                procedure
                    .on
                    .iter_mut()
                    .chain(&mut procedure.repairs)
                    .for_each(resolve);
                procedure.during.as_mut()
            }
            Action::Expect { .. } | Action::Hold { .. } => None,
        };
        if let Some(Fault { verb, on }) = fault {
            resolve(on);
            if let Verb::Partition {
                from: Peers::Choice(peers),
                ..
            } = verb
            {
                resolve(peers);
            }
        }
        step
    }

    /// Waits for a step that consists of the test's own code.
    async fn follow(&self, step: OwnStep) -> Result<Taken> {
        let OwnStep {
            title,
            within,
            line,
            mut progress,
            ended,
        } = step;
        let title = title.as_str();
        let engine = self.engine;
        let index = self.plan(
            title,
            line,
            format!("{title} within {}", format_duration(within)),
        );
        let within = within.saturating_mul(slowness());
        let deadline = engine.recorder.now() + within.as_secs_f64();
        let work = async |span: &Span| {
            let report = async {
                while progress.changed().await.is_ok() {
                    span.progress(progress.borrow().as_str());
                }
                std::future::pending::<Infallible>().await
            };
            let ended = tokio::select! {
                biased;
            never = report => match never {},
                failure = engine.aborted() => return Err(failure),
                ended = tokio::time::timeout(within, ended) => ended,
            };
            match ended {
                Ok(Ok(ended)) => ended.map_err(|reason| self.own_failure(reason)),
                Ok(Err(_)) => Err(broken(Problem::new(
                    "the test dropped this step before it had ended",
                    "await it to its end: it has a time limit of its own",
                ))),
                Err(_) => {
                    engine.was_running_before(deadline, within)?;
                    Err(self.own_failure(span.overdue(within)))
                }
            }
        };
        self.unless_stopped(engine.as_step(index, line, title, work))
            .await?;
        Ok(Taken {
            index,
            machines: Vec::new(),
        })
    }

    fn own_failure(&self, reason: String) -> Failure {
        self.has_failed_itself.set(!self.stop.is_cancelled());
        Failure::Failed(reason)
    }

    async fn unless_stopped<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.stop
            .run_until_cancelled(work)
            .await
            .unwrap_or(Err(Failure::Interrupted))
    }
}
