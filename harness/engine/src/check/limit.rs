//! Judges the limits on what clients experience: whether one is violated, and whether there is
//! enough evidence to say that it is not.

use std::time::Duration;

use super::evidence::{ANSWER, is_older, watched};
use super::invariant::{Invariant, Traffic, Violation};
use super::{api, app, clients, containers, stream, writes};
use crate::event::names;
use crate::history::{BlindSpot, History, Outage, Request, between, percentile};
use crate::model::{App, Doubt, Obstacle};
use crate::process::slowness;
use crate::syntax::duration::format_duration;
use crate::syntax::share::Share;

/// For how long `hold` and `always` go on without evidence. After a fault, a kubelet may take 21 s
/// to confirm its pods.
pub(crate) const TOLERANCE: Duration = Duration::from_secs(30);

/// A share or a percentile needs this many requests.
const ENOUGH: usize = 40;

/// All times are in seconds since the run started. The limits apply from `since` on. Checks have no
/// limit: see [`super::judge`].
impl Invariant {
    /// How the limit was violated just now, if it was. Shares and latencies apply to the whole run,
    /// and writes may be missing for a while.
    pub(crate) fn recent_violation(&self, history: &History, since: f64) -> Option<Violation> {
        match self {
            Self::WatchNoneMissed | Self::WatchNoneRepeated | Self::NoneCrashed => {
                self.violation(history, since)
            }
            Self::OutageBelow(_, bound) => {
                // This runs after every event, so it must not get slower with the age of the run.
                let recent = history.now - bound.as_secs_f64() - ANSWER * f64::from(slowness());
                self.violation(history, since.max(recent))
            }
            _ => None,
        }
    }

    /// How the limit has been violated so far, if it has.
    pub fn violation(&self, history: &History, since: f64) -> Option<Violation> {
        let since = match self.traffic() {
            Some(on) => on.watched_since(history, since)?,
            None => since,
        };
        match self {
            Self::OutageBelow(Traffic::Watch, bound) => stream::gap(*bound, history, since),
            Self::OutageBelow(on, bound) => outage(on, *bound, history, since),
            Self::ErrorShareBelow(on, bound) => error_share(on, *bound, history, since),
            Self::LatencyBelow(on, bound) => latency(on, *bound, history, since),
            Self::WritesNoneLost(of) => {
                let losses = &history.audit(of.as_deref())?.losses;
                Some(Violation {
                    message: writes::lost(history, of.as_deref())?,
                    began: losses.iter().map(|it| it.start).reduce(f64::min),
                })
            }
            Self::RefusedAbsent(of) => writes::refused_present(history, of).map(Violation::from),
            Self::WatchNoneMissed => stream::missed(history).map(Violation::from),
            Self::WatchNoneRepeated => stream::repeated(history).map(Violation::from),
            Self::NoneCrashed => containers::crashed(history, since),
            Self::Stays(_) => None,
        }
    }

    /// Fails while the client of the limit has never been answered.
    pub(crate) fn has_begun(&self, history: &History) -> Result<(), Doubt> {
        let Some(on) = self.traffic() else {
            return Ok(());
        };
        let requests = on.requests(history);
        if requests.iter().any(|request| request.ok)
            || *on == Traffic::Watch && history.stream.begun
        {
            return Ok(());
        }
        let why = requests.last().map_or_else(
            || on.why_unsent(history, 0.0, history.now).reason,
            |it| it.why().into(),
        );
        Err(Doubt::new(
            Obstacle::TooEarly,
            format!("{on} never worked: {why}"),
        ))
    }

    /// Fails while the limit needs more requests, after the steps have `ended`. An outage that is
    /// under way must end first.
    pub(crate) fn has_enough_requests(
        &self,
        history: &History,
        since: f64,
        ended: f64,
    ) -> Result<(), Doubt> {
        if *self == Self::NoneCrashed {
            return watched(names::CONTAINERS, history, ended);
        }
        self.has_begun(history)?;
        let Some(on) = self.traffic() else {
            return Ok(());
        };
        if *on == Traffic::Watch {
            let is_open =
                matches!(self, Self::OutageBelow(..)) && history.stream.gap_since.is_some();
            return if is_open {
                Err(Doubt::new(Obstacle::TooEarly, "the watch has not resumed"))
            } else {
                Ok(())
            };
        }
        let is_excused = |app| {
            clients::excused(app, history)
                .iter()
                .any(|it| it.1 > history.now)
        };
        if matches!(on, Traffic::App(app) if is_excused(app)) {
            return Ok(());
        }
        let is_off = history
            .power_faults(&on.to_string())
            .any(|fault| fault.over.is_none());
        let mut latest = between(on.requests(history), ended, f64::INFINITY);
        let Some(last) = latest
            .clone()
            .next_back()
            .filter(|last| !is_older(last.done, ANSWER, history))
        else {
            return if is_off && !matches!(on, Traffic::App(App::Client(..))) {
                self.has_samples(on, history, since)
            } else {
                Err(on.why_unsent(history, ended, history.now))
            };
        };
        if matches!(self, Self::OutageBelow(..)) && !latest.any(|request| request.ok) {
            return Err(Doubt::new(
                Obstacle::TooEarly,
                format!("an outage of {on} has not ended: {}", last.why()),
            ));
        }
        self.has_samples(on, history, since)
    }

    /// Fails if there are too few requests for a share or a percentile.
    fn has_samples(&self, on: &Traffic, history: &History, since: f64) -> Result<(), Doubt> {
        let since = on.watched_since(history, since).unwrap_or(history.now);
        let sent = between(on.requests(history), since, f64::INFINITY);
        let all = sent.clone().take(ENOUGH).count();
        let (count, what) = match self {
            Self::ErrorShareBelow(..) => (all, "were sent"),
            Self::LatencyBelow(..) => (
                sent.filter(|request| request.ok).take(ENOUGH).count(),
                "were answered",
            ),
            _ => return Ok(()),
        };
        if count == ENOUGH {
            return Ok(());
        }
        let obstacle = if count < all {
            Obstacle::Cluster
        } else {
            Obstacle::TooEarly
        };
        Err(Doubt::new(
            obstacle,
            format!("only {count} of the {ENOUGH} requests that it needs {what}"),
        ))
    }

    /// Fails if a violation could have gone unnoticed. The writer has stopped by now, at `stopped`,
    /// and its writes were read back.
    pub(crate) fn was_observed(
        &self,
        history: &History,
        since: f64,
        stopped: f64,
    ) -> Result<(), Doubt> {
        if let Self::WritesNoneLost(Some(of)) | Self::RefusedAbsent(of) = self {
            was_audited(history, Some(of), stopped)?;
            return history.clients(of).try_for_each(|client| {
                self.was_watching(&Traffic::App(client.clone()), history, since, stopped)
            });
        }
        let Some(on) = self.traffic() else {
            return Ok(());
        };
        if *on == Traffic::Watch && history.stream.reported < stopped {
            return Err(Doubt::new(
                Obstacle::Quorate,
                "the watch has not reported what it delivered",
            ));
        }
        if self.needs_audit(None) {
            was_audited(history, None, stopped)?;
        }
        // Only writes show whether the watch delivers.
        let client = if *on == Traffic::Watch {
            &Traffic::Writes
        } else {
            on
        };
        self.was_watching(client, history, since, stopped)
    }

    /// Fails if a client has sent no requests for too long.
    fn was_watching(
        &self,
        client: &Traffic,
        history: &History,
        since: f64,
        stopped: f64,
    ) -> Result<(), Doubt> {
        let since = client.watched_since(history, since).unwrap_or(since);
        let is_too_long = |spot: &BlindSpot| {
            let hides_outage = matches!(self, Self::OutageBelow(_, bound) if spot.could_hide >= bound.as_secs_f64());
            hides_outage || spot.end - spot.start >= (TOLERANCE * slowness()).as_secs_f64()
        };
        let name = client.to_string();
        let has_cause = |spot: &BlindSpot| {
            let mut unsent = history.unsent.get(&name).into_iter().flatten();
            history.has_stalled(spot.start, spot.end)
                || unsent.any(|doubt| (spot.start..spot.end).contains(&doubt.at))
        };
        // A client without power has no outage, and its pod needs a while to come back.
        let requests = client.requests(history);
        let off = history.power_faults(&name).map(|fault| {
            let restored = fault.restored.or(fault.over).unwrap_or(stopped);
            let due = restored + (TOLERANCE * slowness()).as_secs_f64();
            (
                fault.begun,
                between(requests, restored, due)
                    .next()
                    .map_or(due, |first| first.sent),
            )
        });
        let excused = match (client, self) {
            (Traffic::App(app @ App::Client(..)), Self::OutageBelow(..)) => {
                clients::excused(app, history)
            }
            (Traffic::App(app @ App::Client(..)), _) => clients::absences(app, history),
            _ => off.collect(),
        };
        let mut spots = BlindSpot::among(requests, since, &excused).into_iter();
        match spots.find(|spot| is_too_long(spot) && (spot.is_unusual() || has_cause(spot))) {
            Some(BlindSpot { start, end, .. }) => {
                let Doubt {
                    obstacle, reason, ..
                } = client.why_unsent(history, start, end);
                Err(Doubt::new(
                    obstacle,
                    format!("from {start:.1} s to {end:.1} s, {reason}"),
                ))
            }
            None => Ok(()),
        }
    }
}

/// Fails unless the writes to an application, or to the API, were read back at the end.
fn was_audited(history: &History, of: Option<&str>, stopped: f64) -> Result<(), Doubt> {
    if writes::is_audited(history, of, stopped) {
        return Ok(());
    }
    let reason = format!(
        "the writes to {} were not read back",
        of.unwrap_or(names::API)
    );
    Err(Doubt::new(Obstacle::Quorate, reason))
}

impl Traffic {
    /// All requests of its client, in the order in which they ended.
    fn requests<'a>(&self, history: &'a History) -> &'a [Request] {
        match self {
            Self::Api => &history.requests,
            Self::Writes => &history.writes,
            Self::Watch => &[],
            Self::App(app) => history.app(app),
        }
    }

    /// From when its requests count. An application is watched from its first answer, because the
    /// scenario may bring it up.
    fn watched_since(&self, history: &History, since: f64) -> Option<f64> {
        match self {
            Self::App(_) => {
                Request::first_answered(self.requests(history)).map(|sent| sent.max(since))
            }
            _ => Some(since),
        }
    }

    /// Why its client sent no requests in this time.
    fn why_unsent(&self, history: &History, from: f64, to: f64) -> Doubt {
        let mut reported = history.unsent.get(&self.to_string()).into_iter().flatten();
        match reported.rfind(|doubt| (from..=to).contains(&doubt.at)) {
            Some(doubt) => Doubt::clone(doubt),
            None if history.has_stalled(from, to) => {
                Doubt::new(Obstacle::Quorate, "the host did not let Quorate run")
            }
            None => Doubt::new(Obstacle::Quorate, "Quorate sent no requests"),
        }
    }
}

/// The first outage that is too long, if there is one.
fn outage(on: &Traffic, bound: Duration, history: &History, since: f64) -> Option<Violation> {
    let requests = on.requests(history);
    let mut from = since;
    let mut excused = Vec::new();
    if let Traffic::App(client @ App::Client(..)) = on {
        // It sends one write at a time. If that one hangs at `since`, the rest of its time counts.
        let under_way = requests.get(requests.partition_point(|it| it.done < since));
        from = under_way.map_or(since, |it| it.sent.min(since));
        excused = clients::excused(client, history);
        excused.push((f64::NEG_INFINITY, since));
    }
    let outages = Outage::among(requests, from, history.now).into_iter();
    let mut outages = outages.flat_map(|outage| clients::unexcused(outage, &excused));
    let outage = outages.find(|outage| outage.seconds() >= bound.as_secs_f64())?;
    let what = match on {
        Traffic::Api => "the API did not answer through the balancer".to_owned(),
        Traffic::Writes => "no write to the API was acknowledged".to_owned(),
        Traffic::App(client @ App::Client(..)) => format!("{client} could not write"),
        other => format!("{other} did not work"),
    };
    let failed =
        between(requests, outage.start, history.now).rfind(|it| !it.ok && it.sent <= outage.end);
    let why = failed.map_or("the requests hung".to_owned(), |request| {
        format!("last error: {}", request.why())
    });
    let mut message = format!(
        "{what} for {:.1} s (limit {}); {why}",
        outage.seconds(),
        format_duration(bound)
    );
    if *on == Traffic::Api {
        message.extend(
            api::failures(history, outage.start).map(|at| format!("; failed requests: {at}")),
        );
    }
    Some(Violation {
        message,
        began: Some(outage.start),
    })
}

/// Describes the share of failed requests if it is too large.
fn error_share(on: &Traffic, bound: Share, history: &History, since: f64) -> Option<Violation> {
    let requests = between(on.requests(history), since, f64::INFINITY);
    let failed: Vec<f64> = requests
        .clone()
        .filter(|request| !request.ok)
        .map(|request| request.sent)
        .collect();
    let began = failed.iter().copied().reduce(f64::min)?;
    let failed = failed.len();
    let all = requests.clone().count();
    let share = 100.0 * failed as f64 / all as f64;
    if share < bound.0 {
        return None;
    }
    let (what, details) = match on {
        Traffic::App(app) => (
            format!("attempts to use {app}"),
            format!("; {}", app::failures(&requests, history)),
        ),
        _ => (
            "requests to the API".to_owned(),
            format!(" since {since:.1} s: {}", api::failures(history, since)?),
        ),
    };
    let message =
        format!("{share:.2} % of the {what} failed (limit {bound}): {failed} of {all}{details}");
    Some(Violation {
        message,
        began: Some(began),
    })
}

/// Describes the p99 latency of the requests that succeeded, if it is too high.
fn latency(on: &Traffic, bound: Duration, history: &History, since: f64) -> Option<Violation> {
    let limit = bound.as_secs_f64() * 1e3;
    let good = between(on.requests(history), since, f64::INFINITY).filter(|request| request.ok);
    let latencies = good.clone().map(|request| request.latency_ms).collect();
    let p99 = percentile(latencies, 0.99).filter(|p99| *p99 >= limit)?;
    let bound = format_duration(bound);
    Some(Violation {
        message: format!(
            "the p99 latency of {on} was {p99:.0} ms since {since:.1} s (limit {bound})"
        ),
        began: good
            .filter(|request| request.latency_ms >= limit)
            .map(|request| request.sent)
            .reduce(f64::min),
    })
}
