//! Follows the events of a run, and judges every check that is being tracked after each
//! of them.

use std::cell::{Cell, Ref, RefCell};
use std::convert::Infallible;
use std::rc::{Rc, Weak};
use std::time::Duration;

use quorate_model::event::{Event, EventKind};
use quorate_model::history::History;
use quorate_model::record::Recorder;
use quorate_model::slowness::slowness;
use quorate_model::{Cluster, Moment};
use tokio::sync::{Notify, mpsc};

use crate::tracker::CheckTracker;

/// How often everything is judged if there are no events. Evidence gets old without any.
const TICK: Duration = Duration::from_millis(250);
/// If this much time passes between two ticks, the host has not let Quorate run.
const STALL: Duration = Duration::from_secs(1);

/// A tracker that the monitor keeps up to date until it is dropped.
pub(super) type Tracked = Rc<RefCell<CheckTracker>>;

/// The history of the cluster, and what it means for the checks.
#[derive(Debug)]
pub struct Monitor {
    cluster: Cluster,
    recorder: Recorder,
    events: RefCell<mpsc::UnboundedReceiver<Event>>,
    history: RefCell<History>,
    trackers: RefCell<Vec<Weak<RefCell<CheckTracker>>>>,
    /// When the history was last brought up to date, while [`Monitor::follow`] runs.
    updated: Cell<Option<Moment>>,
    changed: Notify,
}

impl Monitor {
    /// Collects all events from now on.
    pub fn new(recorder: &Recorder, cluster: &Cluster) -> Self {
        Self {
            cluster: cluster.clone(),
            recorder: recorder.clone(),
            events: RefCell::new(recorder.follow()),
            history: RefCell::default(),
            trackers: RefCell::default(),
            updated: Cell::default(),
            changed: Notify::new(),
        }
    }

    /// The history up to now. Do not keep it across an `await`.
    pub fn history(&self) -> Ref<'_, History> {
        self.update(None);
        self.history.borrow()
    }

    /// The history that the trackers have last been judged by.
    pub(super) fn evaluated(&self) -> Ref<'_, History> {
        self.history.borrow()
    }

    /// Awaits `work`, and meanwhile judges each event as it happens.
    pub async fn follow<T>(&self, work: impl Future<Output = T>) -> T {
        self.updated.set(Some(self.recorder.now()));
        let done = tokio::select! {
            biased;
            never = self.keep_updating() => match never {},
            done = work => done,
        };
        self.updated.set(None);
        done
    }

    async fn keep_updating(&self) -> Infallible {
        loop {
            let next = std::future::poll_fn(|context| self.events.borrow_mut().poll_recv(context));
            self.update(tokio::time::timeout(TICK, next).await.ok().flatten());
            self.changed.notify_waiters();
        }
    }

    /// Keeps a tracker up to date.
    pub(super) fn track(&self, mut tracker: CheckTracker) -> Tracked {
        tracker.update(&self.cluster, &self.history());
        let tracked = Rc::new(RefCell::new(tracker));
        self.trackers.borrow_mut().push(Rc::downgrade(&tracked));
        tracked
    }

    /// Waits until `find` finds something in the history or in trackers. Only while [`Monitor::follow`] runs.
    pub(super) async fn find<T>(&self, mut find: impl FnMut(&History) -> Option<T>) -> T {
        self.update(None);
        loop {
            if let Some(found) = find(&self.history.borrow()) {
                return found;
            }
            self.changed.notified().await;
        }
    }

    /// Adds `first` and all other new events to the history, and judges after each: a check may be
    /// false for one of them only.
    fn update(&self, first: Option<Event>) {
        let now = self.recorder.now();
        let mut history = self.history.borrow_mut();
        if let Some(before) = self.updated.get() {
            if now - before > STALL * slowness() {
                // Requests that ran into their time limit meanwhile may be in the log before this
                // event.
                history.stall(before, now);
                self.recorder.record(EventKind::Stall {
                    from: before,
                    to: now,
                });
            }
            self.updated.set(Some(now));
        }
        let mut trackers = self.trackers.borrow_mut();
        let mut evaluate = |history: &History| {
            trackers.retain(|tracker| {
                tracker
                    .upgrade()
                    .map(|it| it.borrow_mut().update(&self.cluster, history))
                    .is_some()
            });
        };
        let mut events = self.events.borrow_mut();
        for event in first
            .into_iter()
            .chain(std::iter::from_fn(|| events.try_recv().ok()))
        {
            history.apply(&event);
            evaluate(&history);
        }
        if history.now < now {
            history.now = now;
            evaluate(&history);
        }
    }
}
