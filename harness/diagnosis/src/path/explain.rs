//! Turns the disruptions of a site into findings: the broken hop, the phases, and a fix.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_model::event::Pod;
use quorate_model::history::{History, Request};
use quorate_model::{Moment, OwnerKind, SiteAddress, SymptomKind};

use super::phases::{disruptions, sent_during, stretches};
use super::state::Break;
use super::{Hop, RequestPath, objects};
use crate::case::{Case, node_of};
use crate::disruption::{Disruption, DisruptionPhase, Wait};
use crate::text::{application, list};
use crate::{Finding, FindingKind, workloads};

/// A passing run warns about a disruption with at least this many failed requests.
const MIN_FAILURES: usize = 4;
/// Events that are closer than this count as simultaneous.
const RECENT: Duration = Duration::from_secs(5);
/// How far back to look for the pods that a hop had before it broke.
const LOOKBACK_SECONDS: u64 = 15;

/// Explains the failed requests of the clients that the failure refers to.
pub(crate) fn causes(case: &Case<'_>, measured: &History) -> Vec<Finding> {
    let window = measured.clock.first_step().unwrap_or_default()..measured.now;
    let explained = failed_paths(case, measured).filter_map(|(requests, path)| {
        // A threshold fails as soon as an outage is too long, but an error rate only at the end.
        let periods = disruptions(requests, &window).into_iter();
        let period = periods.max_by_key(|period| {
            let failed = sent_during(requests, period).filter(|request| !request.ok);
            let is_current = period.start < case.at && case.at < period.end + RECENT;
            (is_current, failed.count())
        })?;
        path.explain(requests, &period, Some(case))
    });
    explained.collect()
}

/// States that a path was intact, which rules out the usual causes when there is no finding.
pub(crate) fn clue(case: &Case<'_>) -> Option<String> {
    let (_, path) = failed_paths(case, case.history).next()?;
    if path.hops.is_empty() || path.state(case.at).is_some() {
        return None;
    }
    let hops = list(path.hops.iter().map(|hop| &hop.service));
    let holder = path.holder_at(case.at).flatten();
    let holder = holder.map_or(String::new(), |holder| format!(", through {holder}"));
    Some(format!(
        "{} had ready pods behind {hops}{holder}",
        path.site
    ))
}

fn failed_paths<'a>(
    case: &Case<'_>,
    history: &'a History,
) -> impl Iterator<Item = (&'a [Request], RequestPath<'a>)> {
    let mut paths = RequestPath::of_clients(history);
    paths.retain(|(client, _)| {
        case.symptom_is(&[SymptomKind::RequestsFailed]) && case.clients().any(|it| it == *client)
    });
    let logs = &history.clients;
    (paths.into_iter()).map(|(client, path)| (logs.requests_of(client), path))
}

/// Explains a failed command that requests a URL, if a site was completely down at the time.
pub(crate) fn without_client(case: &Case<'_>) -> Option<Finding> {
    if !case.has_symptom() || !["http", "https"].iter().any(|it| case.symptom_mentions(it)) {
        return None;
    }
    let mut sites = objects(case.history).user_sites().into_iter();
    sites.find_map(|site| {
        let path = RequestPath::new(case.history, site);
        let state = path.state(case.at)?;
        (state.is_total || state.hop.is_none()).then(|| path.finding(&state, case.at, Some(case)))
    })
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
        explained.push(path.site.clone());
        let requests = history.clients.requests_of(client);
        let periods = disruptions(requests, window).into_iter();
        findings.extend(periods.filter_map(|period| path.explain(requests, &period, None)));
    }
    let failed = |finding: &Finding| finding.disruption.as_ref().map_or(0, |it| it.failed);
    findings.retain(|finding| failed(finding) >= MIN_FAILURES);
    findings.sort_by_key(|finding| Reverse(failed(finding)));
    findings
}

impl RequestPath<'_> {
    /// Returns the cause of most failed requests in `period`, or `None` if that is unknown.
    fn explain(
        &self,
        requests: &[Request],
        period: &Range<Moment>,
        case: Option<&Case<'_>>,
    ) -> Option<Finding> {
        let stretches = stretches(self, requests, period);
        let failed = |time| sent_during(requests, time).filter(|it| !it.ok).count();
        let weight = |state: &Break<'_>| -> usize {
            let alike = stretches.iter().filter(|it| it.state.is_like(state));
            alike.map(|stretch| failed(&stretch.time)).sum()
        };
        // Of equal maxima, this keeps the earliest.
        let main = stretches.iter().rev().max_by_key(|it| weight(&it.state))?;
        if main.state.wait == Wait::Unknown {
            return None;
        }
        let phases = stretches.iter().map(|stretch| DisruptionPhase {
            wait: stretch.state.wait,
            duration: stretch.time.end - stretch.time.start,
            description: self.describe(&stretch.state),
        });
        let disruption = Disruption {
            start: period.start,
            requests: sent_during(requests, period).count(),
            failed: failed(period),
            is_ongoing: !sent_during(requests, &(period.end..Moment::NEVER)).any(|it| it.ok),
            phases: phases.collect(),
        };
        let middle = main.time.start + (main.time.end - main.time.start) / 2;
        let at = if main.state.is_total {
            main.time.start
        } else {
            middle
        };
        Some(Finding {
            disruption: Some(disruption),
            ..self.finding(&main.state, at, case)
        })
    }

    /// Describes a phase, with the setting that determines its length.
    fn describe(&self, state: &Break<'_>) -> String {
        let machine = state.machine;
        let awaited = match state.wait {
            Wait::AddressMove if self.has_fixed_node() => format!("{machine} to return"),
            Wait::AddressMove => {
                format!("the address to move from {machine} (the announcer's failure detection)")
            }
            Wait::Partition => format!("{machine} to rejoin, or to give up the address"),
            Wait::LocalPod => format!("a pod on {machine} (`externalTrafficPolicy: Local`)"),
            Wait::ControlPlane => "the control plane to return".to_owned(),
            Wait::NodeDetection => {
                format!("{machine} to become NotReady (`--node-monitor-grace-period`)")
            }
            Wait::PodDetection => {
                "a dead pod to restart or become unready (`readinessProbe`)".to_owned()
            }
            Wait::PublishedPod => {
                "a dead pod to be deleted (`publishNotReadyAddresses`)".to_owned()
            }
            Wait::Toleration => {
                let seconds = state.pod.and_then(|pod| self.toleration(pod)).unwrap_or(0);
                format!("the pod's eviction (`tolerationSeconds: {seconds}`)")
            }
            Wait::NodeReturn => format!("{machine} to return, because its pod is not replaced"),
            Wait::Creation => "a new pod to be created".to_owned(),
            Wait::Scheduling => "a node that can run the new pod".to_owned(),
            Wait::Readiness => "a pod to start and become ready (`readinessProbe`)".to_owned(),
            Wait::Listening => "a new pod to listen (no `readinessProbe`)".to_owned(),
            Wait::Termination => "proxies to drop a stopped pod (`preStop`)".to_owned(),
            Wait::Unknown => return "unexplained".to_owned(),
        };
        format!("for {awaited}")
    }

    /// Whether the client connects to the address of one particular node.
    fn has_fixed_node(&self) -> bool {
        matches!(self.holders[..], [(Moment::START, _)])
    }

    fn finding(&self, state: &Break<'_>, at: Moment, case: Option<&Case<'_>>) -> Finding {
        let Some(hop) = state.hop.map(|index| &self.hops[index]) else {
            return self.address_finding(state, at);
        };
        let site = &self.site;
        let Some(pod) = state.pod.filter(|_| !state.is_total) else {
            return self.hop_down_finding(hop, at, case);
        };
        let workload = application(&pod.owner);
        let dead_pods = format!("requests to {site} kept going to dead pods");
        let (kind, cause, fix) = match state.wait {
            Wait::ControlPlane => (
                FindingKind::EndpointsFrozen,
                format!("{dead_pods}, because the control plane was down and could not remove them from the Service"),
                "keep a majority of the masters in other failure domains than any one that fails, or put a proxy with its own health checks in front of the pods".to_owned(),
            ),
            Wait::NodeDetection => (
                FindingKind::LossUnnoticed,
                format!("{dead_pods} until Kubernetes noticed the loss of {}", state.machine),
                self.detection_fix(at),
            ),
            Wait::PublishedPod => (
                FindingKind::DeadEndpoint,
                format!("{dead_pods}, because the Service {} has `publishNotReadyAddresses: true`", hop.service),
                "remove that setting, or give clients a second Service without it".to_owned(),
            ),
            Wait::Listening => (
                FindingKind::NoReadinessProbe,
                format!("requests to {site} went to new pods of {workload} before they were listening, because they have no readiness probe"),
                "add a `readinessProbe` to every container".to_owned(),
            ),
            Wait::Termination => (
                FindingKind::EarlyShutdown,
                format!("a pod of {workload} stopped serving while requests to {site} still went to it"),
                "keep serving for a few seconds after deletion, with `lifecycle: { preStop: { sleep: { seconds: 5 } } }` and a longer `terminationGracePeriodSeconds`".to_owned(),
            ),
            _ => (
                FindingKind::DeadEndpoint,
                format!("{dead_pods} of {workload} that were still reported as ready"),
                "add a `readinessProbe` that requests a page, or lower its `periodSeconds` and `failureThreshold`".to_owned(),
            ),
        };
        let shares = self.hops.iter().filter_map(|hop| self.dead_share(hop, at));
        Finding::new(kind, cause).evidence(shares).fix(fix)
    }

    fn dead_endpoints<'a>(&self, hop: &Hop<'a>, at: Moment) -> Vec<&'a Pod> {
        let mut dead = hop.endpoints(at);
        dead.retain(|pod| self.is_dead(pod, at));
        dead
    }

    fn dead_share(&self, hop: &Hop<'_>, at: Moment) -> Option<String> {
        let dead = self.dead_endpoints(hop, at);
        let nodes = BTreeSet::from_iter(dead.iter().map(|pod| node_of(pod)));
        Some(format!(
            "{} had {} of its {} endpoints on {}",
            application(&dead.first()?.owner),
            dead.len(),
            hop.endpoints(at).len(),
            list(nodes)
        ))
    }

    /// Suggests a way around each hop's dead endpoints. More replicas only reduce their share.
    fn detection_fix(&self, at: Moment) -> String {
        let is_external = matches!(self.site.address, SiteAddress::External(_));
        let mut fixes = Vec::new();
        for hop in &self.hops {
            if self.dead_endpoints(hop, at).is_empty() {
                continue;
            }
            if self.site.front() != Some(&hop.service) {
                fixes.push(
                    "let the ingress controller retry on another pod after a short connect timeout"
                        .to_owned(),
                );
            } else if is_external && !self.site.is_local {
                fixes.push(format!(
                    "set `externalTrafficPolicy: Local` on the Service {}",
                    hop.service
                ));
            }
        }
        fixes.dedup();
        let faster = "lower the controller manager's `--node-monitor-grace-period`";
        if fixes.is_empty() {
            faster.to_owned()
        } else {
            format!("{}; or {faster}", fixes.join(", and "))
        }
    }

    fn address_finding(&self, state: &Break<'_>, at: Moment) -> Finding {
        let Self { site, history, .. } = self;
        let machine = state.machine;
        if state.wait == Wait::LocalPod {
            let hop = &self.hops[0];
            let cause = format!(
                "requests to {site} arrived at {machine}, which had no ready pod of the Service {} (`externalTrafficPolicy: Local`)",
                hop.service
            );
            let nodes = list(BTreeSet::from_iter(
                hop.endpoints(at).into_iter().map(node_of),
            ));
            // The announcer of a LoadBalancer Service normally follows its pods.
            let service = objects(history).service(&hop.service);
            let fix = if service.is_some_and(|service| service.is_load_balancer) {
                format!("let the announcer use {nodes}")
            } else {
                "run a pod on every node that can receive the address".to_owned()
            };
            return Finding::new(FindingKind::NoLocalPod, cause)
                .evidence([format!("the ready pods were on {nodes}")])
                .fix(format!("{fix}, or set `externalTrafficPolicy: Cluster`"));
        }
        let mut later = self.holders.iter().filter(|(since, _)| *since > at);
        let has_moved = later.any(|(_, holder)| holder.as_deref().is_some_and(|it| it != machine));
        let (cause, fix) = if self.has_fixed_node() {
            (
                format!("{site} is requested at the address of {machine}, which failed"),
                "use an address that can move, such as that of a LoadBalancer Service",
            )
        } else if state.wait == Wait::Partition {
            (
                format!(
                    "{machine} kept announcing the address of {site} while it was cut off from the other nodes"
                ),
                "power off a node that is cut off; more replicas do not help",
            )
        } else if has_moved {
            (
                format!("the address of {site} had to move from {machine}"),
                "shorten the announcer's failure detection; more replicas do not help",
            )
        } else {
            (
                format!("no other node took over the address of {site} from {machine}"),
                "let the announcer use more nodes",
            )
        };
        Finding::new(FindingKind::AddressLost, cause).fix(fix)
    }

    /// Explains a hop that lost all its pods at `at`.
    fn hop_down_finding(&self, hop: &Hop<'_>, at: Moment, case: Option<&Case<'_>>) -> Finding {
        let site = &self.site;
        let earlier = (0..=LOOKBACK_SECONDS).map(|ago| at - Duration::from_secs(ago));
        let pods = earlier.map(|at| hop.endpoints(at)).max_by_key(Vec::len);
        let pods = pods.unwrap_or_default();
        let Some(first) = pods.first() else {
            let cause = format!(
                "{site} needs the Service {}, which had no ready pod",
                hop.service
            );
            return Finding::new(FindingKind::NoReadyPod, cause);
        };
        let workload = application(&first.owner);
        let nodes = BTreeSet::from_iter(pods.iter().map(|pod| node_of(pod)));
        let is_hit = |node: &&str| {
            let mut faults = self.history.injected_faults();
            faults.any(|fault| {
                let Range { start, end } = fault.period();
                fault.machine == *node && start <= at + RECENT && at - RECENT < end
            })
        };
        let is_replaced = |pod: &&Pod| {
            hop.pods(at + RECENT)
                .all(|it| it.uid != pod.uid || it.terminating)
        };
        let were_deleted = pods.iter().all(is_replaced);

        let mut finding = if nodes.iter().all(is_hit) {
            let pods_were = if pods.len() == 1 {
                "only pod was"
            } else {
                "pods were all"
            };
            let cause = format!(
                "{site} needs {workload}, whose {pods_were} on {}",
                list(&nodes)
            );
            let mut fix = spreading_fix(self.history, first, pods.len());
            if were_deleted {
                fix += ", with a PodDisruptionBudget";
            }
            Finding::new(FindingKind::SingleInstance, cause).fix(fix)
        } else if were_deleted {
            let cause = format!(
                "{site} needs {workload}, whose pods were deleted before any replacement was ready"
            );
            Finding::new(FindingKind::NoReadyPod, cause).fix(
                "use a rolling update with `maxUnavailable: 0`, and a PodDisruptionBudget for evictions",
            )
        } else {
            let cause = format!("{site} needs {workload}, whose pods all became unready");
            Finding::new(FindingKind::NoReadyPod, cause)
        };
        if let Some(obstacle) = case.and_then(|case| workloads::obstacle(case, &first.owner)) {
            finding = finding.evidence(obstacle.evidence);
        }
        finding
    }
}

/// Suggests how a workload with `replicas` pods, all lost together, can survive that.
fn spreading_fix(history: &History, pod: &Pod, replicas: usize) -> String {
    let name = &pod.owner.name;
    let mut known = objects(history).pods.iter();
    let has_data = known
        .any(|it| it.owner.as_ref() == Some(&pod.owner) && it.has_persistent_volume == Some(true));
    if pod.owner.kind == OwnerKind::DaemonSet {
        format!("let {name} run on more nodes")
    } else if replicas > 1 {
        format!("spread the pods of {name} over more nodes (`topologySpreadConstraints`)")
    } else if has_data {
        format!("replicate the data of {name} to a pod on another node")
    } else {
        format!("run two {name} pods on different nodes")
    }
}
