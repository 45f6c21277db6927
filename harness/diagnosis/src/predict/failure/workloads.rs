//! Reports the workloads that a failure takes down, ranked by what depends on them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_model::Owner;
use quorate_model::OwnerKind;
use quorate_model::snapshot::{Dependency, Evidence};
use quorate_model::snapshot::{NodeConstraint, PodSnapshot};

use super::index::Dependent;
use super::index::Workload;
use super::loss::Loss;
use super::present::describe_unready;
use super::replacement::Blocker;
use crate::graph::{Effect, Id, Thing};
use crate::predict::prediction::Concern;
use crate::predict::prediction::outage_summary;
use crate::predict::{Component, Prediction, Rule, Severity, Target};
use crate::remedy;
use crate::text::application;

/// The priority of `system-cluster-critical`, which marks the cluster's own components.
const SYSTEM_PRIORITY: i32 = 2_000_000_000;

/// Returns a finding for each workload that loses all its pods, or all that a Service or site uses.
pub(super) fn of_loss(loss: &Loss<'_>) -> Vec<Prediction> {
    let mut causes: BTreeMap<&Owner, BTreeSet<Id>> = BTreeMap::new();
    for (id, state) in loss.outcome.causes() {
        if state.effect == Effect::Down {
            for owner in loss.pods_of(id).into_iter().flat_map(|pod| &pod.owner) {
                causes.entry(owner).or_default().insert(id);
            }
        }
    }
    let mut findings = Vec::new();
    for (owner, lost) in &loss.by_owner {
        let workload = &loss.index.workloads[owner];
        let causes = causes.remove(owner).unwrap_or_default();
        if lost.len() == workload.ready.len() || !causes.is_empty() {
            findings.extend(Outage::new(loss, workload, &causes).finding());
        }
    }
    findings
}

/// A workload that stops serving.
struct Outage<'a> {
    loss: &'a Loss<'a>,
    workload: &'a Workload<'a>,
    /// One of the lost pods. Replicas have the same settings.
    pod: &'a PodSnapshot,
    /// The workload's Services that have no other pods.
    services: Vec<&'a str>,
    /// Whether a site's address is that of the failed node.
    is_at_node_address: bool,
    /// The duration and name of each phase of the outage, or `None` if it has no end.
    phases: Option<Vec<(u64, &'static str)>>,
    /// The sites and cluster services that go down.
    targets: Vec<Target>,
    /// The calls through which the targets may need the workload.
    calls: BTreeSet<&'a Dependency>,
    is_critical: bool,
}

impl<'a> Outage<'a> {
    fn new(loss: &'a Loss<'a>, workload: &'a Workload<'a>, causes: &BTreeSet<Id>) -> Self {
        let index = loss.index;
        let lost = &loss.by_owner[workload.owner];
        let mut outage = Self {
            loss,
            workload,
            pod: lost[0],
            services: Vec::new(),
            is_at_node_address: false,
            phases: loss.recovery(lost),
            targets: Vec::new(),
            calls: BTreeSet::new(),
            is_critical: false,
        };
        for cause in causes {
            match index.graph.thing(*cause) {
                Thing::Service(name) => outage.services.push(name),
                _ => (outage.is_at_node_address, outage.phases) = (true, None),
            }
        }
        if !causes.is_empty() {
            for dependent in &index.dependents {
                outage.add_target(dependent, causes);
            }
        }
        outage
    }

    /// Adds `dependent` if it goes down because of `causes`.
    fn add_target(&mut self, dependent: &Dependent, causes: &BTreeSet<Id>) {
        let Loss { index, outcome, .. } = self.loss;
        let Some(state) = outcome
            .state(dependent.id)
            .filter(|state| state.effect == Effect::Down)
        else {
            return;
        };
        let Some(&is_certain) = causes
            .iter()
            .filter_map(|cause| state.causes.get(cause))
            .max()
        else {
            return;
        };
        // Pod creation and DNS have many callers, but rarely need what their pods call.
        if !is_certain && dependent.site.is_none() {
            return;
        }
        self.targets.push(dependent.target.clone());
        if self
            .services
            .iter()
            .any(|name| index.callers.contains_key(name))
        {
            let mut below = index.graph.below(dependent.id).into_iter();
            let (_, calls) = below.find(|(id, _)| causes.contains(id)).unzip();
            self.calls.extend(calls.into_iter().flatten());
        }
        // Replicas show that the owner wants a node port to stay up.
        let mut backends = dependent.site.iter().flat_map(|site| &site.backends);
        let is_replicated = backends.any(|name| {
            index
                .endpoints
                .get(name.as_str())
                .is_some_and(|pods| pods.len() > 1)
        });
        let matters =
            !dependent.is_node_port() || is_replicated || is_certain && self.phases.is_none();
        // About half of all calls are optional, but few of those go to something with data.
        self.is_critical |= matters && (is_certain || remedy::has_data(self.pod));
    }

    fn finding(&self) -> Option<Prediction> {
        let Self { loss, workload, .. } = self;
        let concern = self.concern()?;
        let is_zonal = self.pod.volume.iter().any(|volume| volume.zone.is_some());
        let is_on_one_node = workload.ready.iter().all(|pod| pod.node == self.pod.node);
        // A zone repeats the finding of its node, unless the zone adds a cause.
        let is_repeated = loss.domain.label.is_some() && is_on_one_node && !is_zonal;
        let is_preempted = loss.by_owner[workload.owner]
            .iter()
            .any(|pod| !loss.hits(pod));
        // The finding about capacity names the workloads that are preempted.
        if is_preempted && !self.is_critical || !is_preempted && is_repeated {
            return None;
        }

        let phases = self.phases.clone();
        let seconds = phases
            .as_ref()
            .map(|all| all.iter().map(|(seconds, _)| seconds).sum());
        let blockers = match phases {
            Some(_) => Vec::new(),
            None if self.is_at_node_address => vec![Blocker {
                reason: "the site's address is that of the node, so it does not follow the pod"
                    .to_owned(),
                fix: "publish the ingress controller at an address that can move, and run its pods on several nodes",
            }],
            None => loss.blockers(self.pod),
        };
        let severity = match concern {
            Concern::Outage => Severity::Critical,
            Concern::Pause => Severity::Note,
            _ => Severity::Warning,
        };
        let (rule, fix) = self.remedy(blockers.first());
        let provides = self.targets.iter().find_map(|target| match target {
            Target::Dns => Some(Component::Dns),
            Target::PodCreation => Some(Component::Webhook),
            _ => None,
        });
        let phases = phases.map(|all| {
            let each = all
                .iter()
                .map(|(seconds, name)| format!("{seconds} s {name}"));
            Vec::from_iter(each).join(" + ")
        });
        let mut finding = Prediction::new(
            severity,
            rule,
            workload.subject(provides),
            self.summary(seconds),
        )
        .when(loss.trigger(), &loss.domain.nodes)
        .concern(concern, self.targets.clone())
        .evidence([self.placement()])
        .evidence(self.calls.iter().map(|call| describe_call(call)))
        .evidence(workload.unready.first().map(|pod| describe_unready(pod)))
        .evidence(blockers.into_iter().map(|blocker| blocker.reason))
        .evidence(loss.with_runbook(self.pod))
        .evidence(self.served_apis())
        .fix(fix);
        finding.phases = phases;
        let callers = self
            .services
            .iter()
            .filter_map(|name| loss.index.callers.get(name));
        finding.rank.callers = Reverse(callers.flatten().count());
        finding.rank.is_possible = self.is_possible();
        Some(match seconds {
            Some(seconds) => finding.downtime(seconds),
            None => finding,
        })
    }

    /// Decides how much the outage matters. Returns `None` for a pod that nothing depends on.
    fn concern(&self) -> Option<Concern> {
        let Self { workload, pod, .. } = self;
        let kind = &workload.owner.kind;
        let obstacles = self.loss.index.snapshot.obstacles.get(workload.owner);
        // A host path without a claim ties an operator's pod to its node.
        let is_node_agent = matches!(kind, OwnerKind::Other(_))
            && pod.volume.is_none()
            && pod.has_persistent_volume == Some(true);
        let is_pinned = is_node_agent || matches!(pod.tie, Some(NodeConstraint::Field(_)));
        let is_system = pod.priority >= SYSTEM_PRIORITY;
        // The cluster's own operators can be trusted to recreate their pods.
        let is_stuck = obstacles.is_some()
            || *kind == OwnerKind::StatefulSet
            || matches!(kind, OwnerKind::Other(_)) && !is_system;
        Some(if self.is_critical {
            Concern::Outage
        } else if *kind == OwnerKind::DaemonSet && self.targets.is_empty() {
            return None;
        } else if self.has_surviving_peer() || is_pinned && self.targets.is_empty() {
            Concern::Pause
        } else if !self.calls.is_empty() {
            Concern::Dependency
        } else if !workload.unready.is_empty() {
            Concern::Health
        } else if remedy::has_data(pod) {
            Concern::Data
        } else if workload.ready.len() > 1 {
            Concern::Redundancy
        } else if *kind == OwnerKind::Pod && self.services.is_empty() {
            return None;
        } else if is_stuck {
            Concern::Stuck
        } else if !self.targets.is_empty() || self.aggregated_api().is_some() {
            Concern::Service
        } else if is_system || pod.is_leader || !self.has_clients() {
            Concern::Pause
        } else {
            Concern::Service
        })
    }

    /// Whether the workload is one of several replicas that each have their own controller.
    fn has_surviving_peer(&self) -> bool {
        let budgets = self.pod.budgets.iter();
        let mut peers = budgets.flat_map(|name| &self.loss.index.budgets[name.as_str()]);
        peers.any(|peer| peer.ready && peer.owner != self.pod.owner && !self.loss.hits(peer))
    }

    /// Whether a Service goes down that serves more than metrics, webhooks or peer discovery.
    fn has_clients(&self) -> bool {
        let index = self.loss.index;
        self.webhook().is_none()
            && self.services.iter().any(|name| {
                let service = index.services.get(name);
                service.is_none_or(|it| !it.is_for_metrics && it.address.is_some())
            })
    }

    fn webhook(&self) -> Option<&'a String> {
        self.served_among(&self.loss.index.snapshot.webhooks)
    }

    fn aggregated_api(&self) -> Option<&'a String> {
        self.served_among(&self.loss.index.snapshot.api_services)
    }

    /// Returns the first name whose Service goes down.
    fn served_among(&self, services: &'a BTreeMap<String, String>) -> Option<&'a String> {
        let mut all = services.iter();
        let (name, _) = all.find(|(_, service)| self.services.contains(&service.as_str()))?;
        Some(name)
    }

    fn served_apis(&self) -> Option<String> {
        let api = self
            .aggregated_api()
            .map(|it| format!("it serves the API {it}"));
        let webhook = self
            .webhook()
            .map(|it| format!("it serves the required webhook {it}"));
        // The webhook of an ingress controller matters less than its sites.
        let has_site = self
            .targets
            .iter()
            .any(|it| matches!(it, Target::Site { .. }));
        if has_site { api } else { api.or(webhook) }
    }

    fn summary(&self, seconds: Option<u64>) -> String {
        let mut names = Vec::from_iter(self.targets.iter().map(|it| it.name().to_owned()));
        names.sort();
        names.dedup();
        if !self.is_critical && self.calls.is_empty() {
            names = vec![application(self.workload.owner)];
        }
        outage_summary(&names, seconds, self.is_possible())
    }

    /// Whether the outage rests on a call that may be optional, or may end by itself.
    fn is_possible(&self) -> bool {
        self.calls
            .iter()
            .any(|call| call.evidence != Evidence::Declared)
            || self.phases.is_none() && self.loss.may_replace(self.pod)
    }

    fn placement(&self) -> String {
        let Self { loss, workload, .. } = self;
        if loss.by_owner[workload.owner].len() < workload.ready.len() {
            return format!(
                "{} receives requests only at {}",
                application(workload.owner),
                loss.domain
            );
        }
        let pods = match workload.ready.len() {
            1 if workload.unready.is_empty() => "the only pod".to_owned(),
            1 => "the only ready pod".to_owned(),
            2 => "both pods".to_owned(),
            count => format!("all {count} pods"),
        };
        let owner = if self.is_critical || !self.calls.is_empty() {
            format!(" of {}", application(workload.owner))
        } else {
            String::new()
        };
        let verb = if workload.ready.len() == 1 {
            "runs"
        } else {
            "run"
        };
        let place = if loss.domain.label.is_some() {
            "in"
        } else {
            "on"
        };
        if workload.ready.iter().all(|pod| loss.hits(pod)) {
            format!("{pods}{owner} {verb} {place} {}", loss.domain)
        } else {
            format!("{pods}{owner} would be lost or preempted")
        }
    }

    /// Returns the cause of the outage, and a fix that suits the workload.
    fn remedy(&self, blocker: Option<&Blocker>) -> (Rule, String) {
        let Self { loss, workload, .. } = self;
        let places = if loss.domain.label.is_some() {
            "zones or racks"
        } else {
            "nodes"
        };
        let rule = match blocker {
            _ if !workload.unready.is_empty() => Rule::Unready,
            _ if workload.ready.len() > 1 => Rule::NotSpread,
            Some(_) => Rule::NotReplaced,
            None => Rule::SingleInstance,
        };
        let can_move = self.pod.tie.is_none()
            && loss.hits(self.pod)
            && loss
                .index
                .room(self.pod)
                .is_none_or(|all| all.iter().any(|it| !loss.contains(it.node)));
        let is_stateless = workload.owner.kind.is_stateless();
        let snapshot = loss.index.snapshot;
        let redundancy = remedy::redundancy(snapshot, self.pod, workload.ready.len(), places);
        let fix = match (rule, blocker) {
            (_, Some(blocker)) if self.is_at_node_address => blocker.fix.to_owned(),
            (Rule::Unready, _) => "get the other pods ready".to_owned(),
            (Rule::NotSpread, _) if can_move => redundancy,
            _ if remedy::has_data(self.pod) && loss.hits(self.pod) => {
                remedy::replicate_data(self.pod, places)
            }
            (_, Some(blocker)) if !is_stateless || !can_move => blocker.fix.to_owned(),
            // The control plane has its own finding.
            (_, Some(blocker)) if loss.stopped.is_none() => {
                format!("{redundancy}, and {}", blocker.fix)
            }
            _ => redundancy,
        };
        (rule, fix)
    }
}

fn describe_call(call: &Dependency) -> String {
    let verb = if call.evidence == Evidence::Declared {
        "needs"
    } else {
        "may need"
    };
    format!(
        "{} {verb} Service {} ({})",
        application(&call.workload),
        call.service,
        call.evidence
    )
}
