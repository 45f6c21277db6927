//! Builds the history of a run from its events, and re-evaluates every tracked check after each
//! event.

use std::cell::{Cell, Ref, RefCell};
use std::rc::{Rc, Weak};
use std::time::Duration;

use quorate_model::event::{Event, EventKind};
use quorate_model::history::{History, Outlook};
use quorate_model::record::Recorder;
use quorate_model::timeouts::timeout_multiplier;
use quorate_model::{Cluster, Moment};
use tokio::sync::{Notify, mpsc};

use crate::tracker::CheckTracker;

/// How often checks are re-evaluated when no events arrive, so that stale observations are noticed.
const TICK: Duration = Duration::from_millis(250);
/// A longer gap between updates means that the host stalled Quorate, for example under heavy load.
const STALL: Duration = Duration::from_secs(1);
/// From this number of clients, events are processed in batches. Each client adds both events and
/// work per evaluation, so the cost would otherwise grow with the square of their number.
const MANY_CLIENTS: usize = 50;
/// The time between such batches.
const BATCH_INTERVAL: Duration = Duration::from_millis(200);

/// A tracker that the monitor keeps up to date until it is dropped.
pub(super) type Tracked = Rc<RefCell<CheckTracker>>;

/// Maintains the [`History`] of a run and the trackers of its checks.
#[derive(Debug)]
pub struct Monitor {
    cluster: Cluster,
    recorder: Recorder,
    events: RefCell<mpsc::UnboundedReceiver<Event>>,
    pub(super) history: RefCell<History>,
    trackers: RefCell<Vec<Weak<RefCell<CheckTracker>>>>,
    /// The time of the last update, used to detect stalls. `None` outside
    /// [`Monitor::process_events_during`].
    updated: Cell<Option<Moment>>,
    changed: Notify,
}

impl Monitor {
    /// Creates a monitor that receives every event recorded from now on.
    pub fn new(recorder: &Recorder, cluster: &Cluster, outlook: Outlook) -> Self {
        let mut history = History::default();
        history.outlook = Some(outlook);
        Self {
            cluster: cluster.clone(),
            recorder: recorder.clone(),
            events: RefCell::new(recorder.follow()),
            history: RefCell::new(history),
            trackers: RefCell::default(),
            updated: Cell::default(),
            changed: Notify::new(),
        }
    }

    /// Applies pending events and returns the history. Do not hold the result across an `await`.
    pub fn history(&self) -> Ref<'_, History> {
        self.update(None);
        self.history.borrow()
    }

    /// Returns the history as the trackers last saw it, without applying pending events.
    pub(super) fn history_at_last_evaluation(&self) -> Ref<'_, History> {
        self.history.borrow()
    }

    /// Awaits `work` while processing events as they arrive.
    pub async fn process_events_during<T>(&self, work: impl Future<Output = T>) -> T {
        self.updated.set(Some(self.recorder.now()));
        let done = tokio::select! {
            biased;
            never = self.keep_updating() => never,
            done = work => done,
        };
        self.updated.set(None);
        done
    }

    async fn keep_updating(&self) -> ! {
        loop {
            let next = std::future::poll_fn(|context| self.events.borrow_mut().poll_recv(context));
            self.update(tokio::time::timeout(TICK, next).await.ok().flatten());
            self.changed.notify_waiters();
            if has_many_clients(&self.history.borrow()) {
                tokio::time::sleep(BATCH_INTERVAL).await;
            }
        }
    }

    /// Registers a tracker, which is updated until the returned handle is dropped.
    pub(super) fn track(&self, mut tracker: CheckTracker) -> Tracked {
        tracker.update(&self.cluster, &self.history());
        let tracked = Rc::new(RefCell::new(tracker));
        self.trackers.borrow_mut().push(Rc::downgrade(&tracked));
        tracked
    }

    /// Calls `find` after each update until it returns a value. Requires
    /// [`Monitor::process_events_during`].
    pub async fn wait_for<T>(&self, mut find: impl FnMut(&History) -> Option<T>) -> T {
        self.update(None);
        loop {
            if let Some(found) = find(&self.history.borrow()) {
                return found;
            }
            self.changed.notified().await;
        }
    }

    /// Applies `first` and all other pending events to the history. Trackers are evaluated after
    /// every event, because a check may be false for just one of them. With many clients, a check
    /// that need not hold yet is evaluated only after the last event.
    fn update(&self, first: Option<Event>) {
        let now = self.recorder.now();
        let mut history = self.history.borrow_mut();
        if let Some(before) = self.updated.get() {
            if now - before > STALL * timeout_multiplier() {
                // Apply the stall immediately, because requests that timed out during the stall may
                // precede its event in the log.
                history.record_stall(before, now);
                self.recorder.record(EventKind::Stall {
                    from: before,
                    to: now,
                });
            }
            self.updated.set(Some(now));
        }
        let mut trackers = self.trackers.borrow_mut();
        trackers.retain(|tracker| tracker.strong_count() > 0);
        let is_batch = has_many_clients(&history);
        let evaluate = |history: &History, is_last: bool| {
            for tracked in trackers.iter().filter_map(Weak::upgrade) {
                let mut tracker = tracked.borrow_mut();
                if is_last || !is_batch || !tracker.awaits_first_pass() {
                    tracker.update(&self.cluster, history);
                }
            }
        };
        let mut events = self.events.borrow_mut();
        for event in first
            .into_iter()
            .chain(std::iter::from_fn(|| events.try_recv().ok()))
        {
            history.apply(&event);
            evaluate(&history, false);
        }
        if history.now < now || is_batch {
            history.now = history.now.max(now);
            evaluate(&history, true);
        }
    }
}

fn has_many_clients(history: &History) -> bool {
    history.clients.logs().len() >= MANY_CLIENTS
}
