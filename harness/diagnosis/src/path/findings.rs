//! The wording and the fix for each kind of break on a request path.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_model::event::Pod;
use quorate_model::{Moment, SiteAddress};

use super::state::Break;
use super::{Hop, RequestPath, objects};
use crate::blockers::Blocker;
use crate::disruption::Wait;
use crate::observed::remedy_for;
use crate::observed::{node_of, settings};
use crate::text::{application, list};
use crate::{Finding, FindingKind, remedy, workloads};

/// Events that are closer than this count as simultaneous.
pub(super) const RECENT: Duration = Duration::from_secs(5);
/// How far back to look for the pods that a hop had before it broke.
const LOOKBACK_SECONDS: u64 = 15;

impl RequestPath<'_> {
    /// Describes a phase, with the setting that determines its length.
    pub(super) fn describe(&self, state: &Break<'_>, at: Moment) -> String {
        let machine = state.machine;
        let remedy = remedy_for(self.history, machine, at).map(|remedy| remedy.step);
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
            Wait::NodeRestart => format!("{machine} to return"),
            Wait::Promotion => "another pod to take over".to_owned(),
            Wait::Reconnection => "the application to reconnect".to_owned(),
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
            Wait::Intervention => format!("the step `{}`", remedy.unwrap_or_default()),
            Wait::VolumeDetach => {
                let after = remedy
                    .map(|step| format!(" (after `{step}`)"))
                    .unwrap_or_default();
                format!("the volume to be detached from {machine}{after}")
            }
            Wait::VolumeAttach => format!("{machine} to attach the volume and set up the pod"),
            Wait::Scheduling => "a node that can run the new pod".to_owned(),
            Wait::Readiness => "a pod to start and become ready (`readinessProbe`)".to_owned(),
            Wait::Listening => "a new pod to listen (no `readinessProbe`)".to_owned(),
            Wait::Termination => "proxies to drop a stopped pod (`preStop`)".to_owned(),
            Wait::Unknown => return "unexplained".to_owned(),
        };
        format!("for {awaited}")
    }

    /// Whether the client connects to the address of one particular node.
    pub(super) fn has_fixed_node(&self) -> bool {
        matches!(self.holders[..], [(Moment::START, _)])
    }

    /// Returns the steps from the site to `pods` of a hop that lies behind the site's own Services.
    pub(super) fn describe_path(&self, hop: &Hop<'_>, pods: &[&Pod]) -> Vec<String> {
        if hop.calls.is_empty() {
            return Vec::new();
        }
        let entry = &self.site.entry;
        let mut path = vec![format!("{} {}", entry.kind.title(), entry.name)];
        for call in &hop.calls {
            path.push(application(&call.workload));
            path.push(format!("Service {} ({})", call.service, call.evidence));
        }
        path.extend((!pods.is_empty()).then(|| list(pods.iter().map(|pod| &pod.pod))));
        path
    }

    /// Names a hop by its Service if the site calls it, and otherwise by the workload of `pod`.
    fn needs(&self, hop: &Hop<'_>, pod: &Pod) -> String {
        match hop.calls[..] {
            [] => format!("{} needs {}", self.site, application(&pod.owner)),
            _ => format!("{} needs Service {}", self.site, hop.service),
        }
    }

    /// Explains a hop whose `pod` cannot start or be replaced.
    pub(super) fn blocked_finding(&self, hop: &Hop<'_>, pod: &Pod, blocker: Blocker) -> Finding {
        let cause = format!(
            "{}, which does not recover: {}",
            self.needs(hop, pod),
            blocker.reason
        );
        Finding {
            path: self.describe_path(hop, &[]),
            fix: blocker.fix,
            ..Finding::new(blocker.kind, cause)
        }
    }

    /// Explains a hop whose `pod` fails its readiness probe while the hop `called` is down.
    pub(super) fn probe_finding(&self, hop: &Hop<'_>, pod: &Pod, called: &Hop<'_>) -> Finding {
        let cause = format!(
            "{}, whose pods all became unready after Service {} had lost its pods",
            self.needs(hop, pod),
            called.service
        );
        let fix = format!(
            "if the `readinessProbe` checks Service {}, remove that check: the site worked without it",
            called.service
        );
        Finding {
            path: self.describe_path(called, &[]),
            ..Finding::new(FindingKind::NoReadyPod, cause).fix(fix)
        }
    }

    pub(super) fn finding(&self, state: &Break<'_>, at: Moment) -> Finding {
        let Some(hop) = state.hop.map(|index| &self.hops[index]) else {
            return self.address_finding(state, at);
        };
        let Some(pod) = state.pod.filter(|_| !state.is_total) else {
            return self.hop_down_finding(hop, state.wait, at);
        };
        let site = match hop.calls.last() {
            Some(call) => format!(
                "Service {} from {}",
                hop.service,
                application(&call.workload)
            ),
            None => self.site.to_string(),
        };
        let workload = application(&pod.owner);
        let dead_pods = format!("requests to {site} kept going to dead pods");
        let stopped_early = format!(
            "a pod of {workload} stopped serving while requests to {site} still went to it"
        );
        let has_pre_stop = settings(self.history, &pod.owner).is_some_and(|pod| pod.has_pre_stop);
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
            Wait::NodeRestart => (
                FindingKind::LossUnnoticed,
                format!("{dead_pods} until {} returned", state.machine),
                self.detection_fix(at),
            ),
            Wait::Termination if has_pre_stop => (
                FindingKind::EarlyShutdown,
                stopped_early,
                "let the `preStop` hook wait longer, and keep `terminationGracePeriodSeconds` above that time".to_owned(),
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
                stopped_early,
                "keep serving for a few seconds after deletion, with `lifecycle: { preStop: { sleep: { seconds: 5 } } }` and a longer `terminationGracePeriodSeconds`".to_owned(),
            ),
            _ => (
                FindingKind::DeadEndpoint,
                format!("{dead_pods} of {workload} that were still reported as ready"),
                "add a `readinessProbe` that requests a page, or lower its `periodSeconds` and `failureThreshold`".to_owned(),
            ),
        };
        let shares = self.hops.iter().filter_map(|hop| self.dead_share(hop, at));
        Finding {
            path: self.describe_path(hop, &[pod]),
            ..Finding::new(kind, cause).evidence(shares).fix(fix)
        }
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
            if let Some(call) = hop.calls.last() {
                fixes.push(format!(
                    "let {} retry after a short connect timeout",
                    application(&call.workload)
                ));
            } else if self.site.front() != Some(&hop.service) {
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
    fn hop_down_finding(&self, hop: &Hop<'_>, wait: Wait, at: Moment) -> Finding {
        let site = &self.site;
        let earlier = (0..=LOOKBACK_SECONDS).map(|ago| at - Duration::from_secs(ago));
        // Of equal maxima, this keeps the latest, because the pods may have just moved.
        let pods = earlier
            .rev()
            .map(|at| hop.endpoints(at))
            .max_by_key(Vec::len);
        let pods = pods.unwrap_or_default();
        let Some(first) = pods.first() else {
            // A client that was off notices the loss late.
            if let Some(lost) = hop.emptied_before(at) {
                return self.hop_down_finding(hop, wait, lost);
            }
            let cause = format!(
                "{site} needs the Service {}, which had no ready pod",
                hop.service
            );
            return Finding::new(FindingKind::NoReadyPod, cause);
        };
        let needs = self.needs(hop, first);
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

        let finding = if wait == Wait::Promotion {
            let cause = format!(
                "{site} needs Service {}, which selected only {} on {}",
                hop.service,
                list(pods.iter().map(|pod| &pod.pod)),
                list(&nodes)
            );
            Finding::new(FindingKind::NoReadyPod, cause)
        } else if nodes.iter().all(is_hit) {
            let pods_were = if pods.len() == 1 {
                "only pod was"
            } else {
                "pods were all"
            };
            let cause = format!("{needs}, whose {pods_were} on {}", list(&nodes));
            let mut fix = workloads::redundancy(self.history, &first.owner, pods.len());
            let is_stateless =
                settings(self.history, &first.owner).is_none_or(|pod| !remedy::has_data(pod));
            if were_deleted
                && is_stateless
                && !objects(self.history).singletons.contains_key(&first.owner)
            {
                fix += ", with a PodDisruptionBudget";
            }
            Finding::new(FindingKind::SingleInstance, cause).fix(fix)
        } else if were_deleted {
            let cause =
                format!("{needs}, whose pods were deleted before any replacement was ready");
            Finding::new(FindingKind::NoReadyPod, cause).fix(
                "use a rolling update with `maxUnavailable: 0`, and a PodDisruptionBudget for evictions",
            )
        } else {
            let cause = format!("{needs}, whose pods all became unready");
            Finding::new(FindingKind::NoReadyPod, cause)
        };
        Finding {
            path: self.describe_path(hop, &pods),
            ..finding
        }
    }
}
