//! Turns the disruptions of a site into findings: the broken hop, the phases, and a fix.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_model::event::Pod;
use quorate_model::history::{History, Request};
use quorate_model::{Moment, SymptomKind};

use super::clients::{resolves_names, service_of};
use super::findings::RECENT;
use super::phases::Stretch;
use super::phases::{disruptions, sent_during, stretches};
use super::state::Break;
use super::{RequestPath, objects};
use crate::Finding;
use crate::blockers;
use crate::case::Case;
use crate::disruption::{Disruption, DisruptionPhase, Wait};
use crate::role::is_dns;
use crate::text::list;

/// A passing run warns about a disruption with at least this many failed requests.
const MIN_FAILURES: usize = 4;
/// A client that waits for each answer fails rarely, so this long a disruption also counts.
const MIN_DURATION: Duration = Duration::from_secs(10);

/// Explains the failed requests of the clients that the failure refers to.
pub(crate) fn causes(case: &Case<'_>, measured: &History) -> Vec<Finding> {
    let window = measured.clock.first_step().unwrap_or_default()..measured.now;
    let explained = failed_paths(case, measured).filter_map(|(requests, path)| {
        // A threshold fails as soon as an outage is too long, but an error rate only at the end.
        let periods = disruptions(measured, requests, &window).into_iter();
        let period = periods.max_by_key(|period| {
            let failed = sent_during(requests, period).filter(|request| !request.ok);
            let is_current = period.start < case.at && case.at < period.end + RECENT;
            (is_current, failed.count())
        })?;
        path.explain(requests, &period)
    });
    explained.collect()
}

/// States that a path was intact, which rules out the usual causes when there is no finding.
pub(crate) fn clue(case: &Case<'_>) -> Option<String> {
    let (requests, path) = failed_paths(case, case.history).next()?;
    if path.hops.is_empty() || !path.breaks(case.at).is_empty() {
        return None;
    }
    let hops = list(path.hops.iter().map(|hop| &hop.service));
    let holder = path.holder_at(case.at).flatten();
    let holder = holder.map_or(String::new(), |holder| {
        format!(", {holder} had the address")
    });
    let answer = match requests.last().and_then(|request| request.status) {
        Some(status) => format!("the answer was {status}"),
        None => "requests still failed".to_owned(),
    };
    Some(format!(
        "the pods of {hops} were ready{holder}, and {answer}"
    ))
}

/// Returns the pods that the failed requests needed, or `None` if their path is unknown.
pub(crate) fn pods_on_path<'a>(case: &Case<'a>) -> Option<Vec<&'a Pod>> {
    let hops = failed_paths(case, case.history).flat_map(|(_, path)| path.hops);
    let reports = hops.flat_map(|hop| hop.reports).flatten();
    let pods: Vec<&Pod> = reports.map(|(_, pod)| pod).collect();
    (!pods.is_empty()).then_some(pods)
}

/// Returns the Services that the clients in the symptom need.
pub(crate) fn needed_services(case: &Case<'_>) -> BTreeSet<String> {
    let mut paths = RequestPath::of_clients(case.history);
    paths.retain(|(client, _)| case.has_failed(client));
    let hops = paths.into_iter().flat_map(|(_, path)| path.hops);
    let mut services: BTreeSet<String> = hops.map(|hop| hop.service).collect();
    // The probes of a check have no request log, and therefore no path.
    let snapshot = objects(case.history);
    if case
        .clients()
        .any(|client| resolves_names(client, snapshot))
    {
        services.extend(
            snapshot
                .services
                .iter()
                .map(|service| service.name.clone())
                .filter(|name| is_dns(name)),
        );
    }
    services.extend(
        case.clients()
            .filter_map(|client| service_of(client, case.history))
            .cloned(),
    );
    // This Service has addresses, but no pods.
    if case
        .clients()
        .any(|client| client.is_api() && client.is_in_pod())
    {
        services.insert("default/kubernetes".to_owned());
    }
    services
}

fn failed_paths<'a>(
    case: &Case<'_>,
    history: &'a History,
) -> impl Iterator<Item = (&'a [Request], RequestPath<'a>)> {
    let mut paths = RequestPath::of_clients(history);
    paths.retain(|(client, _)| {
        case.symptom_is(&[SymptomKind::RequestsFailed]) && case.has_failed(client)
    });
    let logs = &history.clients;
    (paths.into_iter()).map(|(client, path)| (logs.requests_of(client), path))
}

/// Explains a failed command that requests a URL, if a site was completely down at the time.
pub(crate) fn without_client(case: &Case<'_>) -> Option<Finding> {
    if !case.has_symptom() || !["http", "https"].iter().any(|it| case.symptom_mentions(it)) {
        return None;
    }
    let paths = RequestPath::to_sites(
        case.history,
        objects(case.history)
            .user_sites()
            .into_iter()
            .map(|site| (site, false))
            .collect(),
    );
    paths.iter().find_map(|path| {
        let (state, _) = *path.breaks(case.at).first()?;
        let is_down = state.hop.is_none() || state.is_total && !path.is_behind(&state);
        is_down.then(|| {
            path.blocked(&state)
                .unwrap_or_else(|| path.finding(&state, case.at))
        })
    })
}

/// Explains the worst disruption of a client's requests within `window`.
pub fn explain_outage(
    path: &RequestPath<'_>,
    requests: &[Request],
    window: &Range<Moment>,
) -> Option<Finding> {
    let failed = |period: &Range<Moment>| {
        sent_during(requests, period)
            .filter(|request| !request.ok)
            .count()
    };
    let period = disruptions(path.history, requests, window)
        .into_iter()
        .max_by_key(failed)?;
    path.explain(requests, &period)
}

/// Explains every disruption within `window`, the one with the most failed requests first.
pub(crate) fn warnings(history: &History, window: &Range<Moment>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut explained = Vec::new();
    for (client, path) in RequestPath::of_clients(history) {
        // A site can be probed both by name and by the `sites` invariant.
        if explained.contains(&path.site) {
            continue;
        }
        let requests = history.clients.requests_of(client);
        let periods = disruptions(history, requests, window).into_iter();
        let own: Vec<Finding> = periods
            .filter_map(|period| path.explain(requests, &period))
            .collect();
        if !own.is_empty() {
            explained.push(path.site.clone());
        }
        findings.extend(own);
    }
    let failed = |finding: &Finding| finding.disruption.as_ref().map_or(0, |it| it.failed);
    findings.retain(|finding| {
        failed(finding) >= MIN_FAILURES
            || finding
                .disruption
                .as_ref()
                .is_some_and(|it| it.duration() >= MIN_DURATION)
    });
    findings.sort_by_key(|finding| Reverse(failed(finding)));
    findings
}

impl RequestPath<'_> {
    /// Returns the cause of most failed requests in `period`, or `None` if that is unknown.
    fn explain(&self, requests: &[Request], period: &Range<Moment>) -> Option<Finding> {
        let mut stretches = stretches(self, requests, period);
        let failed = |time: &Range<Moment>| {
            sent_during(requests, time)
                .filter(|request| !request.ok)
                .count()
        };
        let is_ongoing =
            !sent_during(requests, &(period.end..Moment::NEVER)).any(|request| request.ok);
        // Whatever keeps an outage from ending is its cause.
        let mut finding = None;
        if is_ongoing {
            finding = self.stale_client(&stretches, requests);
            let last = stretches.last_mut()?;
            if finding.is_some() {
                last.state.wait = Wait::Reconnection;
            }
            finding = finding
                .or_else(|| self.unready_without_dependency(&last.state, last.time.start))
                .or_else(|| self.blocked(&last.state));
        }
        let finding = finding.or_else(|| self.main_cause(&stretches, failed, failed(period)))?;
        let phases = stretches.iter().map(|stretch| DisruptionPhase {
            wait: stretch.state.wait,
            duration: stretch.time.end - stretch.time.start,
            description: self.describe(&stretch.state, stretch.time.start),
        });
        let disruption = Disruption {
            start: period.start,
            // The success that ends an outage is not part of it.
            requests: sent_during(requests, period)
                .filter(|request| !request.ok || request.done < period.end)
                .count(),
            failed: failed(period),
            is_ongoing,
            phases: phases.collect(),
        };
        Some(Finding {
            disruption: Some(disruption),
            ..finding
        })
    }

    /// Explains pods that turned unready at `at` without a fault, after a Service that they call had
    /// failed. The site's requests did not need that Service, or its break would have been the state.
    fn unready_without_dependency(&self, state: &Break<'_>, at: Moment) -> Option<Finding> {
        let pod = state.pod.filter(|pod| {
            state.is_total && state.wait == Wait::Readiness && self.has_served(pod, at)
        })?;
        let has_restarted = self
            .history
            .pods
            .current()
            .get(&pod.pod)
            .is_none_or(|now| now.started != pod.started);
        let is_called = |other: &Break<'_>| {
            other.is_total
                && other.hop.is_some_and(|hop| {
                    self.hops[hop]
                        .calls
                        .last()
                        .is_some_and(|call| call.workload == pod.owner)
                })
        };
        let (called, _) = self
            .breaks(at)
            .into_iter()
            .find(|(other, _)| is_called(other))
            .filter(|_| !has_restarted)?;
        Some(self.probe_finding(&self.hops[state.hop?], pod, &self.hops[called.hop?]))
    }

    /// Explains a hop without pods by what Kubernetes reports about their replacements.
    fn blocked(&self, state: &Break<'_>) -> Option<Finding> {
        let hop = &self.hops[state.hop.filter(|_| state.is_total)?];
        let (_, last_reported) = hop.reports.last()?.last()?;
        let pod = state.pod.unwrap_or(last_reported);
        Some(self.blocked_finding(hop, pod, blockers::of_start(self.history, &pod.owner)?))
    }

    /// Explains the break with the most failures, if known breaks cover most of the `total`.
    fn main_cause(
        &self,
        stretches: &[Stretch<'_>],
        failed: impl Fn(&Range<Moment>) -> usize,
        total: usize,
    ) -> Option<Finding> {
        let known = stretches
            .iter()
            .filter(|stretch| stretch.state.wait != Wait::Unknown);
        if 2 * known
            .clone()
            .map(|stretch| failed(&stretch.time))
            .sum::<usize>()
            < total
        {
            return None;
        }
        // Of equal maxima, this keeps the earliest.
        let main = known.clone().rev().max_by_key(|stretch| -> usize {
            let alike = known
                .clone()
                .filter(|other| other.state.is_like(&stretch.state));
            alike.map(|other| failed(&other.time)).sum()
        })?;
        let middle = main.time.start + (main.time.end - main.time.start) / 2;
        let at = if main.state.is_total {
            main.time.start
        } else {
            middle
        };
        Some(self.finding(&main.state, at))
    }
}
