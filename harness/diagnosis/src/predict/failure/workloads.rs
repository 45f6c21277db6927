//! Reports the workloads that a failure takes down, ranked by what depends on them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::OwnerKind;
use quorate_model::snapshot::{NodeConstraint, Obstacle, PodSnapshot};

use super::impact::{self, Effect};
use super::index::{Index, Pods, Workload};
use super::loss::{Blocker, Loss, obstacle_blocker};
use crate::predict::prediction::Concern;
use crate::predict::{Component, Prediction, Rule, Severity, Target, Trigger, abbreviated, about};
use crate::text::application;

/// The priority of `system-cluster-critical`, which marks the cluster's own components.
const SYSTEM_PRIORITY: i32 = 2_000_000_000;
/// The usual sizes of a group that decides by majority.
const QUORUM_SIZES: [usize; 3] = [3, 5, 7];

/// Returns a finding for each workload that loses all its pods, or the majority of a quorum.
pub(super) fn of_loss(loss: &Loss<'_>) -> Vec<Prediction> {
    let mut findings = Vec::new();
    let mut quorums = BTreeMap::new();
    for (owner, lost) in &loss.by_owner {
        let workload = &loss.index.workloads[owner];
        if lost.len() == workload.ready.len() {
            findings.extend(Outage::new(loss, workload).finding());
        }
        if let Some((members, evidence)) = quorum(loss.index, workload) {
            quorums
                .entry(&members[0].name)
                .or_insert((members, evidence));
        }
    }
    let quorums = quorums.into_values();
    findings
        .extend(quorums.filter_map(|(members, evidence)| lost_quorum(loss, &members, &evidence)));
    findings
}

/// A workload that loses all its ready pods.
struct Outage<'a> {
    loss: &'a Loss<'a>,
    workload: &'a Workload<'a>,
    /// One of the lost pods. Replicas have the same settings.
    pod: &'a PodSnapshot,
    /// The workload's Services that have no other pods.
    services: Vec<&'a str>,
    /// The sites and cluster services that go down.
    targets: Vec<Target>,
    is_critical: bool,
}

impl<'a> Outage<'a> {
    fn new(loss: &'a Loss<'a>, workload: &'a Workload<'a>) -> Self {
        let index = loss.index;
        let mut services = Vec::from_iter(workload.services.iter().copied());
        services.retain(|name| {
            let lost = loss.by_service.get(name);
            lost.is_some_and(|lost| lost.len() == index.endpoints[name].len())
        });
        let down = index.dependents_of(services.iter().copied()).filter(|it| {
            impact::of_dependent(loss, it).is_some_and(|it| it.effect == Effect::Down)
        });
        let down = Vec::from_iter(down);
        Self {
            loss,
            workload,
            pod: workload.ready[0],
            services,
            targets: down.iter().map(|it| it.target.clone()).collect(),
            // Replicas show that the owner wants a node port to stay up.
            is_critical: down
                .iter()
                .any(|it| !it.is_node_port || workload.ready.len() > 1),
        }
    }

    fn finding(&self) -> Option<Prediction> {
        let Self { loss, workload, .. } = self;
        let concern = self.concern()?;
        let is_zonal = self.pod.volume.iter().any(|volume| volume.zone.is_some());
        let is_on_one_node = workload.ready.iter().all(|pod| pod.node == self.pod.node);
        // A zone repeats the finding of its node, unless the zone adds a cause.
        let is_repeated = loss.domain.label.is_some() && is_on_one_node && !is_zonal;
        let is_preempted = workload.ready.iter().any(|pod| !loss.contains(&pod.node));
        // The finding about capacity names the workloads that are preempted.
        if is_preempted && !self.is_critical || !is_preempted && is_repeated {
            return None;
        }

        let phases = loss.recovery(&workload.ready);
        let seconds = phases
            .as_ref()
            .map(|all| all.iter().map(|(seconds, _)| seconds).sum());
        let blockers = match phases {
            Some(_) => Vec::new(),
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
        .evidence(workload.unready.first().map(|pod| describe_unready(pod)))
        .evidence(blockers.into_iter().map(|blocker| blocker.reason))
        .evidence(self.served_apis())
        .fix(fix);
        finding.downtime_seconds = seconds;
        finding.phases = phases;
        Some(finding)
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
        } else if !workload.unready.is_empty() {
            Concern::Health
        } else if self.has_data() {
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

    fn has_data(&self) -> bool {
        self.pod.volume.is_some() || matches!(self.pod.tie, Some(NodeConstraint::Claim(_)))
    }

    /// Whether the workload is one of several replicas that each have their own controller.
    fn has_surviving_peer(&self) -> bool {
        let budgets = self.pod.budgets.iter();
        let mut peers = budgets.flat_map(|name| &self.loss.index.budgets[name.as_str()]);
        peers.any(|peer| {
            peer.ready && peer.owner != self.pod.owner && !self.loss.contains(&peer.node)
        })
    }

    /// Whether a Service goes down that serves more than metrics, webhooks or peer discovery.
    fn has_clients(&self) -> bool {
        let index = self.loss.index;
        self.webhook().is_none()
            && self.services.iter().any(|name| {
                let service = index.services.get(name);
                service.is_none_or(|it| !it.is_for_metrics && !it.address.is_empty())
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
        if !self.is_critical {
            names = vec![application(self.workload.owner)];
        }
        let verb = if names.len() == 1 { "is" } else { "are" };
        let names = abbreviated(&names);
        match seconds {
            Some(seconds) => format!("{names} {verb} down for {}", about(seconds)),
            None => format!("{names} may stay down"),
        }
    }

    fn placement(&self) -> String {
        let Self { loss, workload, .. } = self;
        let pods = match workload.ready.len() {
            1 if workload.unready.is_empty() => "the only pod".to_owned(),
            1 => "the only ready pod".to_owned(),
            2 => "both pods".to_owned(),
            count => format!("all {count} pods"),
        };
        let owner = if self.is_critical {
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
        if workload.ready.iter().all(|pod| loss.contains(&pod.node)) {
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
            && loss.contains(&self.pod.node)
            && loss
                .index
                .room(self.pod)
                .is_none_or(|all| all.iter().any(|it| !loss.contains(it.node)));
        let is_stateless = workload.owner.kind.is_stateless();
        let replicas =
            format!("run two or more pods on different {places} (`topologySpreadConstraints`)");
        let fix = match (rule, blocker) {
            (Rule::Unready, _) => "get the other pods ready".to_owned(),
            (Rule::NotSpread, _) if can_move => {
                format!("spread the pods across {places} (`topologySpreadConstraints`)")
            }
            _ if self.has_data() && loss.contains(&self.pod.node) => format!(
                "keep the data on several {places} with the application's own replication; \
                 do not just raise `replicas`"
            ),
            (_, Some(blocker)) if !is_stateless || !can_move => blocker.fix.to_owned(),
            // The control plane has its own finding.
            (_, Some(blocker)) if loss.stopped.is_none() => {
                format!("{replicas}, and {}", blocker.fix)
            }
            _ => replicas,
        };
        (rule, fix)
    }
}

fn describe_unready(pod: &PodSnapshot) -> String {
    match &pod.trouble {
        Some(trouble) => format!("pod {} is not ready ({trouble})", pod.name),
        None => format!("pod {} is not ready", pod.name),
    }
}

/// Returns the members of the quorum that a workload seems to belong to, and the evidence. No API
/// object states that pods vote, so the evidence is always indirect.
fn quorum<'a>(index: &Index<'a>, workload: &Workload<'a>) -> Option<(Pods<'a>, String)> {
    let pod = workload.ready.first()?;
    let has_identity = matches!(
        workload.owner.kind,
        OwnerKind::StatefulSet | OwnerKind::Other(_)
    );
    let by_budget = pod.budgets.iter().find_map(|name| {
        let members = &index.budgets[name.as_str()];
        let is_group = has_identity || members.len() > 1 && workload.ready.len() == 1;
        let needs_majority = index.snapshot.budgets.get(name)?.required > members.len() / 2;
        let has_state = pod.has_persistent_volume == Some(true);
        (is_group && needs_majority && has_state && QUORUM_SIZES.contains(&members.len())).then(
            || {
                (
                    members.clone(),
                    format!("the budget {name} requires a majority"),
                )
            },
        )
    });
    by_budget.or_else(|| {
        if !has_identity || !QUORUM_SIZES.contains(&(workload.ready.len() + workload.unready.len()))
        {
            return None;
        }
        let members = [&workload.ready[..], &workload.unready].concat();
        let names = pod.services.iter();
        let shared = names.filter(|name| members.iter().all(|it| it.services.contains(name)));
        let mut services = shared.filter_map(|name| index.services.get(name.as_str()));
        let headless = services.find(|it| it.address.is_empty() && !it.is_for_metrics)?;
        Some((
            members,
            format!("the pods find each other through {}", headless.name),
        ))
    })
}

fn lost_quorum(loss: &Loss<'_>, members: &[&PodSnapshot], evidence: &str) -> Option<Prediction> {
    let total = members.len();
    let ready = || members.iter().filter(|pod| pod.ready);
    let lost = Vec::from_iter(ready().filter(|pod| loss.contains(&pod.node)));
    let remaining = ready().count() - lost.len();
    let is_on_one_node = lost.iter().all(|pod| pod.node == lost[0].node);
    let is_repeated = loss.domain.label.is_some() && is_on_one_node;
    if remaining > total / 2 || is_repeated {
        return None;
    }
    // A workload that loses all its pods already has a finding.
    let workload = &loss.index.workloads[members[0].owner.as_ref()?];
    if remaining == 0 && workload.ready.len() == lost.len() {
        return None;
    }
    let owners = BTreeSet::from_iter(members.iter().flat_map(|it| &it.owner).map(application));
    let name = abbreviated(&Vec::from_iter(owners));
    let summary = format!("{name} may lose quorum: {remaining} of {total} members remain");
    let finding = Prediction::new(
        Severity::Warning,
        Rule::Quorum,
        workload.subject(None),
        summary,
    )
    .when(loss.trigger(), &loss.domain.nodes)
    .concern(Concern::Quorum, Vec::new())
    .evidence([format!("the evidence for a quorum is indirect: {evidence}")]);
    Some(match members.iter().find(|pod| !pod.ready) {
        Some(pod) => finding
            .evidence([describe_unready(pod)])
            .fix("get the other pods ready"),
        None => finding.fix("keep the members apart with a required `podAntiAffinity`"),
    })
}

/// Returns the problems of workloads that do not depend on where a failure strikes.
pub(super) fn present_problems(index: &Index<'_>) -> Vec<Prediction> {
    let mut findings = Vec::new();
    for workload in index.workloads.values() {
        let name = application(workload.owner);
        let nodes = BTreeSet::from_iter(workload.ready.iter().map(|pod| pod.node.as_str()));
        let warning = |rule: Rule, concern: Concern, summary: String| {
            Prediction::new(Severity::Warning, rule, workload.subject(None), summary)
                .when(Trigger::Fails, nodes.iter().copied())
                .concern(concern, Vec::new())
        };
        if nodes.is_empty() && workload.owner.kind != OwnerKind::Pod {
            let finding = warning(
                Rule::Unready,
                Concern::Health,
                format!("{name} has no ready pod"),
            )
            .when(Trigger::Now, nodes.iter().copied())
            .evidence(workload.unready.first().map(|pod| describe_unready(pod)));
            findings.push(finding.fix("get the pods ready, and check again"));
        }
        // On a single node, the outage has a finding that includes the obstacles.
        if nodes.len() < 2 {
            continue;
        }
        for obstacle in index
            .snapshot
            .obstacles
            .get(workload.owner)
            .into_iter()
            .flatten()
        {
            if matches!(
                obstacle,
                Obstacle::Rejected(_) | Obstacle::MissingConfigMap(_)
            ) {
                let Blocker { reason, fix } = obstacle_blocker(obstacle);
                let summary = format!("{name} loses a pod and cannot start a replacement");
                let finding = warning(Rule::NotReplaced, Concern::Stuck, summary);
                findings.push(finding.evidence([reason]).fix(fix));
            }
        }
        for service in workload
            .services
            .iter()
            .filter_map(|it| index.services.get(it))
        {
            if service.publishes_not_ready && !service.address.is_empty() {
                let name = &service.name;
                let summary = format!("the Service {name} keeps sending requests to the lost pod");
                findings.push(
                    warning(Rule::NoFailover, Concern::Service, summary)
                        .evidence(["the Service has `publishNotReadyAddresses: true`"])
                        .fix("remove that setting, or give clients a second Service without it"),
                );
            }
        }
    }
    findings
}
