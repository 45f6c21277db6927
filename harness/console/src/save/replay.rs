//! The steps of a saved scenario. Between the typed ones, it waits for what was seen to happen.

use std::ops::Range;
use std::time::Duration;

use quorate_engine::scenario::Action;
use quorate_model::event::Ready;
use quorate_model::history::{History, Outage, Periods, Request, between};
use quorate_model::text::{format_duration, time};
use quorate_model::{ChoiceRule, Cluster, MachineName, Moment, Service};
use quorate_syntax::flow;

use super::Item;
use super::targets::written;
use crate::diary::{Diary, Entry};

/// A fault stays this long even if nothing happens, unless the person has ended it sooner.
const SHORTEST_FAULT: Duration = Duration::from_secs(30);
/// After this long without an error, clients have recovered. A shorter `hold` is left out.
const QUIET: Duration = Duration::from_secs(5);
/// The shortest time limit for the recovery of the cluster. kubelet backs off for minutes.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(180);
/// The same for all else. It allows for a new controller manager, which starts its timers again.
const SHORTEST_TIMEOUT: Duration = Duration::from_secs(60);
const HALF_A_MINUTE: Duration = Duration::from_secs(30);

pub(super) struct Replay<'a> {
    pub(super) steps: Vec<Item<'a>>,
    /// The times of the session that a run of these steps goes through again.
    pub(super) periods: Periods,
}

/// Something that was seen to happen after a change.
struct Sight {
    at: Moment,
    /// The check that waits for it.
    check: String,
    /// What it was, for the comment.
    what: &'static str,
    shortest_timeout: Duration,
}

/// A change, and the time until the next one.
struct Aftermath<'a> {
    change: &'a Entry,
    until: Moment,
    /// Whether the cluster was healthy at its end, or the session is over.
    has_recovered: bool,
    cluster: &'a Cluster,
    history: &'a History,
}

impl<'a> Replay<'a> {
    pub(super) fn of(diary: &'a Diary, cluster: &'a Cluster, history: &'a History) -> Self {
        let mut replay = Self {
            steps: Vec::new(),
            periods: Periods::default(),
        };
        let mut groups = diary
            .entries
            .chunk_by(|_, next| !next.is_change())
            .peekable();
        while let Some(group) = groups.next() {
            let next = groups.peek().map(|it| &it[0]);
            if group[0].is_change() {
                let aftermath = Aftermath {
                    change: &group[0],
                    until: next.map_or(history.now, |it| it.began),
                    has_recovered: next.is_none_or(|it| it.was_healthy),
                    cluster,
                    history,
                };
                replay.add_change(group, &aftermath);
            } else {
                // These clients get limits, which start them.
                group
                    .iter()
                    .filter(|it| !it.adds_client)
                    .for_each(|it| replay.add_typed(it));
            }
        }
        replay.add_ending(history);
        replay
    }

    fn add_typed(&mut self, entry: &'a Entry) {
        self.steps.push(Item {
            node: entry.node.clone(),
            comment: String::new(),
            entry: Some(entry),
        });
        if entry.result.is_ok() {
            self.cover(entry.began..entry.ended);
        }
    }

    fn cover(&mut self, period: Range<Moment>) {
        self.periods = self.periods.iter().chain([period]).collect();
    }

    /// Adds a change and the checks that were typed after it, with waits in between.
    fn add_change(&mut self, group: &'a [Entry], aftermath: &Aftermath<'_>) {
        let mut sights = aftermath.sights();
        sights.sort_by(|one, other| one.at.total_cmp(&other.at));
        let mut reached = aftermath.change.ended;
        for (index, entry) in group.iter().enumerate() {
            self.add_typed(entry);
            if entry.result.is_ok() {
                reached = reached.max(entry.ended);
            }
            let next = group.get(index + 1);
            let until = next.map_or(aftermath.until, |it| it.began);
            for sight in sights.extract_if(.., |it| it.at <= until) {
                self.cover(reached..sight.at);
                reached = reached.max(sight.at);
                let took = sight.at - aftermath.change.began;
                if !group.iter().any(|it| sight.is_awaited_by(it, took)) {
                    self.steps.push(sight.wait(took));
                }
            }
            // A check that had to wait would have waited from here as well.
            if let Some(next) = next.filter(|it| has_waited(it, reached)) {
                self.cover(reached..next.began);
                continue;
            }
            let rest = aftermath.settled().min(until) - reached;
            if rest >= QUIET {
                self.steps.push(Item::new(
                    &format!("hold: {}", rounded_up(rest, QUIET)),
                    "let the clients feel it",
                ));
                self.cover(reached..reached + rest);
                reached = reached + rest;
            }
        }
    }

    /// Ends the faults that are still active.
    fn add_ending(&mut self, history: &History) {
        let mut faulty = Vec::from_iter(
            history
                .injected()
                .filter(|it| it.over.is_none())
                .map(|it| MachineName(it.machine.clone())),
        );
        faulty.sort();
        faulty.dedup();
        if faulty.is_empty() {
            return;
        }
        let mut typed = self.steps.iter().filter_map(|it| it.entry);
        let same = typed.rfind(|it| faulty.iter().all(|machine| it.machines.contains(machine)));
        let on = same.map_or("machines".to_owned(), |it| written(&it.machines));
        self.steps.push(Item::new(
            &format!("restore: {on}"),
            "not tried in the console",
        ));
        for check in ["nodes: ready", "etcd: healthy"] {
            self.steps
                .push(expect(check, RECOVERY_TIMEOUT, String::new()));
        }
    }
}

/// Whether a typed `expect` was false at first, and has the time to begin earlier.
fn has_waited(entry: &Entry, from: Moment) -> bool {
    matches!(entry.step.action, Action::Expect { within, .. } if within > entry.ended - from)
        && entry.result.is_ok()
        && entry.ended - entry.began > QUIET
}

impl Sight {
    fn new(at: Moment, check: impl Into<String>, what: &'static str) -> Self {
        Self {
            at,
            check: check.into(),
            what,
            shortest_timeout: SHORTEST_TIMEOUT,
        }
    }

    /// The step that waits for it: twice as long as it took, and half a minute.
    fn wait<'a>(&self, took: Duration) -> Item<'a> {
        let comment = match self.what {
            "" => String::new(),
            what => format!("{what} after {}", time(took)),
        };
        expect(
            &self.check,
            self.shortest_timeout.max(2 * took + HALF_A_MINUTE),
            comment,
        )
    }

    /// Whether the person has typed this wait, with enough time.
    fn is_awaited_by(&self, entry: &Entry, took: Duration) -> bool {
        let Action::Expect { within, .. } = entry.step.action else {
            return false;
        };
        // They may have written the machines in another way.
        let state = self.check.rsplit(", ").next().unwrap_or_default();
        entry.result.is_ok() && within > took && flow::value(&entry.node).contains(state)
    }
}

fn expect<'a>(check: &str, within: Duration, comment: String) -> Item<'a> {
    Item::new(
        &format!(
            "expect: {{ {check}, within: {} }}",
            rounded_up(within, HALF_A_MINUTE)
        ),
        comment,
    )
}

/// A duration as a multiple of `unit`.
pub(super) fn rounded_up(duration: Duration, unit: Duration) -> String {
    format_duration(unit.mul_f64(duration.div_duration_f64(unit).ceil()))
}

impl Aftermath<'_> {
    fn sights(&self) -> Vec<Sight> {
        let mut sights = Vec::from_iter(self.not_ready());
        sights.extend(self.survival());
        sights.extend(self.api());
        sights.extend(self.lease());
        sights.extend(
            self.history
                .applications()
                .filter_map(|it| self.application(it)),
        );
        sights.extend(self.recovery());
        sights
    }

    fn contains(&self, at: Moment) -> bool {
        (self.change.began..=self.until).contains(&at)
    }

    fn has_fault(&self) -> bool {
        self.history
            .injected()
            .any(|it| it.period().contains(&self.change.ended))
    }

    /// When a node got the status that it had at the end, if that was meanwhile.
    fn turn(&self, node: &MachineName, is_ready: bool) -> Option<Moment> {
        let (at, ready) = self
            .history
            .nodes
            .get(node.as_str())?
            .turns
            .iter()
            .rfind(|(at, _)| self.contains(*at))?;
        ((*ready == Ready::True) == is_ready).then_some(*at)
    }

    /// If the cluster has lost machines and kept its API, the rest of it should work. It must have noticed
    /// the loss of nodes.
    fn survival(&self) -> Option<Sight> {
        let machines = &self.change.machines;
        self.change.step.fault().filter(|it| it.verb.lasts())?;
        let is_node = |it: &MachineName| self.history.nodes.contains_key(it.as_str());
        let noticed = match machines.iter().any(is_node) {
            true => self.not_ready()?.at,
            false => self.change.ended,
        };
        let is_lost = |it: &MachineName| self.history.lost(it.as_str()).overlaps(noticed, noticed);
        let last = self
            .history
            .requests
            .iter()
            .rfind(|it| self.contains(it.done))?;
        (last.ok && last.sent > self.change.ended && machines.iter().all(is_lost))
            .then(|| Sight::new(noticed, "cluster: working", ""))
    }

    fn not_ready(&self) -> Option<Sight> {
        let machines = &self.change.machines;
        self.change
            .step
            .fault()
            .filter(|fault| fault.verb.lasts())?;
        let times: Option<Vec<Moment>> = machines.iter().map(|it| self.turn(it, false)).collect();
        let check = format!("node: {}, is: not-ready", written(machines));
        Some(Sight::new(
            times?.into_iter().reduce(Moment::max)?,
            check,
            "seen",
        ))
    }

    /// The last outage of a client that was long enough to wait for.
    fn outage(&self, requests: &[Request]) -> Option<Outage> {
        Outage::among(requests, self.change.began, self.until)
            .into_iter()
            .rfind(|it| it.duration() >= QUIET)
    }

    fn api(&self) -> Option<Sight> {
        if let Some(outage) = self.outage(&self.history.requests).filter(|it| it.open) {
            return self
                .has_fault()
                .then(|| Sight::new(outage.start, "api: unreachable", "seen"));
        }
        let election = self
            .history
            .elections
            .iter()
            .rfind(|it| self.contains(it.at))?;
        between(&self.history.writes, election.at, self.until).find(|it| it.ok)?;
        Some(Sight::new(
            election.at,
            "writes: acknowledged",
            "new etcd leader",
        ))
    }

    /// A lease moves in the next run too only if the step chooses its holder.
    fn lease(&self) -> Option<Sight> {
        let component = match self.change.choices.last()?.0 {
            ChoiceRule::SchedulerLeader => Service::KubeScheduler,
            ChoiceRule::ControllerManagerLeader => Service::KubeControllerManager,
            _ => return None,
        };
        let holder = |later: Duration| {
            self.history
                .leaders_at(self.change.wall + later)
                .remove(component.as_str())
        };
        let mut seconds = (0..)
            .map(Duration::from_secs)
            .take_while(|it| self.contains(self.change.began + *it));
        let moved =
            seconds.find(|it| holder(*it).is_some() && holder(*it) != holder(Duration::ZERO))?;
        Some(Sight::new(
            self.change.began + moved,
            format!("lease: {component}, is: moved"),
            "new leader",
        ))
    }

    fn application(&self, name: &str) -> Option<Sight> {
        let outages = Vec::from_iter(
            self.history
                .clients(name)
                .filter_map(|it| self.outage(self.history.app(it))),
        );
        let ended = outages.iter().map(|it| it.end).reduce(Moment::max)?;
        let check = format!("writes: {{ of: {name}, is: acknowledged }}");
        outages
            .iter()
            .all(|it| !it.open)
            .then(|| Sight::new(ended, check, "seen"))
    }

    fn recovery(&self) -> Vec<Sight> {
        if self.has_fault() || !self.has_recovered || self.change.step.fault().is_none() {
            return Vec::new();
        }
        let ready = self
            .cluster
            .nodes()
            .filter_map(|it| self.turn(&it.name, true))
            .reduce(Moment::max);
        let at = ready.unwrap_or(self.change.ended);
        let sights = [
            Sight::new(at, "nodes: ready", ready.map_or("", |_| "seen")),
            Sight::new(at, "etcd: healthy", ""),
        ];
        sights
            .map(|it| Sight {
                shortest_timeout: RECOVERY_TIMEOUT,
                ..it
            })
            .into()
    }

    /// Until when a run must go on to show all that the clients have felt. Errors that never ended
    /// do not count, because they only show how long the person has waited.
    fn settled(&self) -> Moment {
        let History { requests, apps, .. } = self.history;
        let clients = apps.values().chain([requests]);
        let last_errors =
            clients.filter_map(|it| between(it, self.change.began, self.until).rfind(|it| !it.ok));
        let shortest = if self.has_fault() {
            SHORTEST_FAULT
        } else {
            Duration::ZERO
        };
        last_errors
            .map(|it| it.done + QUIET)
            .filter(|it| *it < self.until)
            .fold(self.change.ended + shortest, Moment::max)
    }
}
