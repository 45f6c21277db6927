//! Freshness rules for observations. A check may use an observation only if it was made since the
//! step began and its observer is still reporting.

use std::time::Duration;

use quorate_model::history::{History, Observation, Request, between};
use quorate_model::{ClientId, Moment, Obstacle, Unknown};

/// How long `hold` and `always` tolerate a lack of observations. After a fault, a kubelet can take
/// 21 s to confirm the status of its pods.
pub const MAX_UNKNOWN_DURATION: Duration = Duration::from_secs(30);

/// The maximum age of a server's response. Clients send at least one request per second with a 4 s
/// timeout, and polling observers record an unchanged response every 5 s.
pub(super) const MAX_RESPONSE_AGE: Duration = Duration::from_secs(10);
/// The maximum age of a slower observation: an object list, an etcd hash comparison or a test.
pub(super) const SLOW_OBSERVATION_AGE: Duration = Duration::from_secs(25);

/// Returns `seen` if it was made since `since` and is no older than `max_age`. `what` names the
/// observed subject in the error.
pub(super) fn latest<'a, T>(
    what: &str,
    seen: Option<&'a Observation<T>>,
    max_age: Duration,
    history: &History,
    since: Moment,
) -> Result<&'a Observation<T>, Unknown> {
    match seen.filter(|seen| seen.at >= since) {
        None => Err(Unknown::new(
            Obstacle::TooEarly,
            format!("{what} has not been checked since the step began"),
        )),
        Some(seen) if history.exceeds_scaled_age(seen.at, max_age) => {
            let reason = format!(
                "{what} has not been checked since {}",
                history.clock.show(seen.at)
            );
            Err(Unknown::new(Obstacle::Quorate, reason).since(seen.last_evidence))
        }
        Some(seen) => Ok(seen),
    }
}

/// Returns the time from which a client's requests are valid: `since`, or the time at which its
/// machine came back if that is later. Returns `None` while the machine is off.
pub(super) fn running_since(client: &ClientId, history: &History, since: Moment) -> Option<Moment> {
    let Some(machine) = client.machine() else {
        return Some(since);
    };
    let off = history.off_periods(machine);
    let back = off
        .iter()
        .last()
        .map_or(since, |outage| outage.end.max(since));
    let is_off =
        off.is_ongoing() || history.is_halting(machine) || history.halted_state(machine).is_some();
    (!is_off).then_some(back)
}

/// Returns a client's last request and all its requests since `since`. Fails if there are none or
/// the last one is stale. `what` describes a single request, such as `write to the API`.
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
    let last = last_request(what, all, MAX_RESPONSE_AGE, history, since)?;
    Ok((last, between(all, since, Moment::NEVER)))
}

/// Returns the last request sent since `since`, provided that it is no older than `max_age`.
pub(super) fn last_request<'a>(
    what: &str,
    all: &'a [Request],
    max_age: Duration,
    history: &History,
    since: Moment,
) -> Result<&'a Request, Unknown> {
    match between(all, since, Moment::NEVER).next_back() {
        None => Err(Unknown::new(
            Obstacle::TooEarly,
            format!("no {what} has finished since the step began"),
        )),
        Some(last) if history.exceeds_scaled_age(last.done, max_age) => {
            let reason = format!(
                "no {what} has finished since {}",
                history.clock.show(last.done)
            );
            Err(Unknown::new(Obstacle::Quorate, reason).since(last.done))
        }
        Some(last) => Ok(last),
    }
}

/// Fails unless the watch of the resource `of` has caught up since `since` and is still
/// receiving updates.
pub(super) fn require_current_watch(
    of: &str,
    history: &History,
    since: Moment,
) -> Result<(), Unknown> {
    let listing = history.watches.get(of).cloned().unwrap_or_default();
    let why = listing
        .error
        .as_ref()
        .map_or("no response yet", |error| error.as_str());
    let has_failed = listing
        .error
        .as_ref()
        .is_some_and(|error| !history.exceeds_scaled_age(error.at, MAX_RESPONSE_AGE));
    let Some(at) = listing.synced_at.filter(|at| *at >= since) else {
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
    // Load balancers routinely close idle watches, which reconnect at once.
    let is_cut = listing
        .disconnected_at
        .is_some_and(|cut| history.exceeds_scaled_age(cut, MAX_RESPONSE_AGE));
    if !is_cut && !history.exceeds_scaled_age(at, SLOW_OBSERVATION_AGE) {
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

/// Returns true if any API request has failed since `since`. This is the only way to attribute a
/// hung watch, which reports no error.
fn api_has_failed(history: &History, since: Moment) -> bool {
    let logs = history.clients.logs().iter();
    let mut recent = logs
        .filter(|(client, _)| client.always_runs() || matches!(client, ClientId::ReusedApi(..)))
        .flat_map(|(_, all)| all.iter().rev().take_while(|request| request.done >= since));
    recent.any(|request| !request.ok)
}
