//! Which observations count as evidence: those that were made since the step began, by an observer
//! that still reports.

use std::time::Duration;

use quorate_model::history::{History, LastSeen, Request, between};
use quorate_model::{App, Moment, Obstacle, Unknown};

/// For how long `hold` and `always` go on without evidence. After a fault, a kubelet may take 21 s
/// to confirm its pods.
pub const TOLERANCE: Duration = Duration::from_secs(30);

/// How long an answer of a server counts. Clients send a request every second or more
/// often, and wait 4 s for the answer. Observers that poll a server repeat its answer every 5 s.
pub(super) const ANSWER: Duration = Duration::from_secs(10);
/// The same for what takes longer: a list of objects, a comparison of etcd's data, or a test.
pub(super) const SLOW_OBSERVATION_AGE: Duration = Duration::from_secs(25);

/// The latest observation of something, if it was made since `since` and is not older than `lifetime`.
pub(super) fn latest<'a, T>(
    what: &str,
    seen: Option<&'a LastSeen<T>>,
    lifetime: Duration,
    history: &History,
    since: Moment,
) -> Result<&'a LastSeen<T>, Unknown> {
    match seen.filter(|seen| seen.at >= since) {
        None => Err(Unknown::new(
            Obstacle::TooEarly,
            format!("{what} has not been checked since the step began"),
        )),
        Some(seen) if history.is_older(seen.at, lifetime) => {
            let reason = format!(
                "{what} has not been checked since {}",
                history.clock.show(seen.at)
            );
            Err(Unknown::new(Obstacle::Quorate, reason).since(seen.last_evidence))
        }
        Some(seen) => Ok(seen),
    }
}

/// From when the requests of a client count. One that was off needs new evidence, and has had no time
/// for it. `None` while it is off.
pub(super) fn running_since(client: &App, history: &History, since: Moment) -> Option<Moment> {
    let Some(machine) = client.machine() else {
        return Some(since);
    };
    let off = history.off(machine.as_str());
    let back = off.iter().last().map_or(since, |it| it.end.max(since));
    let is_off = off.is_ongoing()
        || history.is_halting(machine.as_str())
        || history.halted(machine.as_str()).is_some();
    (!is_off).then_some(back)
}

/// The requests that a client has sent since `since`, unless it has sent none or has stopped.
/// `what` names one of them.
pub(super) fn requests<'a>(
    what: &str,
    all: &'a [Request],
    history: &History,
    since: Moment,
) -> Result<
    (
        &'a Request,
        impl DoubleEndedIterator<Item = &'a Request> + Clone + use<'a>,
    ),
    Unknown,
> {
    let last = last_request(what, all, ANSWER, history, since)?;
    Ok((last, between(all, since, Moment::NEVER)))
}

/// The last of these requests, for a client whose answers count for `lifetime`.
pub(super) fn last_request<'a>(
    what: &str,
    all: &'a [Request],
    lifetime: Duration,
    history: &History,
    since: Moment,
) -> Result<&'a Request, Unknown> {
    match between(all, since, Moment::NEVER).next_back() {
        None => Err(Unknown::new(
            Obstacle::TooEarly,
            format!("no {what} has finished since the step began"),
        )),
        Some(last) if history.is_older(last.done, lifetime) => {
            let reason = format!(
                "no {what} has finished since {}",
                history.clock.show(last.done)
            );
            Err(Unknown::new(Obstacle::Quorate, reason).since(last.done))
        }
        Some(last) => Ok(last),
    }
}

/// Fails unless the watch of `of` has listed all objects since `since`, and still follows their
/// changes.
pub(super) fn watched(of: &str, history: &History, since: Moment) -> Result<(), Unknown> {
    let listing = history.listed.get(of).cloned().unwrap_or_default();
    let why = listing
        .error
        .as_ref()
        .map_or("no answer yet", |error| error.as_str());
    let has_failed = listing
        .error
        .as_ref()
        .is_some_and(|error| !history.is_older(error.at, ANSWER));
    let Some(at) = listing.at.filter(|at| *at >= since) else {
        let obstacle = if has_failed || api_has_failed(history, since) {
            Obstacle::Cluster
        } else {
            Obstacle::TooEarly
        };
        return Err(Unknown::new(
            obstacle,
            format!("the API has not listed {of} since the step began: {why}"),
        ));
    };
    // Balancers cut idle watches all the time, and they are back in a moment.
    let is_cut = listing.cut.is_some_and(|cut| history.is_older(cut, ANSWER));
    if !is_cut && !history.is_older(at, SLOW_OBSERVATION_AGE) {
        return Ok(());
    }
    let obstacle = if has_failed || api_has_failed(history, at) {
        Obstacle::Cluster
    } else {
        Obstacle::Quorate
    };
    Err(Unknown::new(
        obstacle,
        format!(
            "the API has not reported {of} since {}: {why}",
            history.clock.show(at)
        ),
    )
    .since(at))
}

/// Whether a client has had no answer from the API since then. A watch that hangs has no error of
/// its own.
fn api_has_failed(history: &History, since: Moment) -> bool {
    let reused = history
        .apps
        .iter()
        .filter(|(client, _)| matches!(client, App::ReusedApi(..)))
        .map(|(_, requests)| requests);
    let mut recent = [&history.requests, &history.writes]
        .into_iter()
        .chain(reused)
        .flat_map(|all| all.iter().rev().take_while(|request| request.done >= since));
    recent.any(|request| !request.ok)
}
