//! Finds workloads that depend on a single node, and pods that Kubernetes could not replace.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::snapshot::{NodeConstraint, Obstacle, PodSnapshot, Snapshot};
use quorate_model::{Owner, OwnerKind};

use super::timers::{about, grace_seconds, takeover_seconds};
use super::{Component, Forecast, Prediction, Rule, Severity, Subject, Trigger, abbreviated};
use crate::text::application;

const SPREAD: &str = "run two or more pods on different nodes (`topologySpreadConstraints`)";
/// The assumed time from scheduling until a pod is ready. Pod conditions cannot provide the real
/// time, because a kubelet restart resets them.
const STARTUP_SECONDS: u64 = 5;

/// The ready pods of one controller.
struct Workload<'a> {
    owner: &'a Owner,
    pods: Vec<&'a PodSnapshot>,
    nodes: BTreeSet<&'a str>,
    services: BTreeSet<&'a str>,
    obstacles: Vec<&'a Obstacle>,
}

/// A reason why a pod would not be replaced, and its fix.
type Blocker = (String, &'static str);

/// Must run after the other rules, whose findings show which failures stop the control plane.
pub(super) fn predict(snapshot: &Snapshot, forecast: &mut Forecast) {
    if snapshot.pods.is_empty() {
        return forecast.unknown("workloads, DNS and webhooks", "no pods could be read");
    }
    let workloads = workloads(snapshot, forecast);
    let without_config = workloads.iter().flat_map(missing_config_maps);
    forecast.findings.extend(without_config);
    let mut nodes: BTreeSet<_> = snapshot
        .nodes
        .iter()
        .map(|node| node.name.as_str())
        .collect();
    nodes.extend(
        workloads
            .iter()
            .flat_map(|workload| workload.nodes.iter().copied()),
    );
    if nodes.len() == 1 {
        let subject = Component::Machine.into();
        let summary = "all workloads are down until the node returns";
        return forecast.add(
            Prediction::new(Severity::Critical, Rule::SingleInstance, subject, summary)
                .when(Trigger::Fails, nodes)
                .evidence(["the cluster has only one node"])
                .fix("add nodes"),
        );
    }
    forecast.unknown(
        "whether the remaining nodes can fit replacement pods",
        "the scheduler is not simulated",
    );
    let context = ClusterFacts::new(snapshot, &workloads, forecast);
    for workload in &workloads {
        let findings = if workload.nodes.len() == 1 {
            Vec::from_iter(on_one_node(workload, &context))
        } else {
            on_several_nodes(workload, &context)
        };
        forecast.findings.extend(findings);
    }
}

fn workloads<'a>(snapshot: &'a Snapshot, forecast: &mut Forecast) -> Vec<Workload<'a>> {
    let mut by_owner: BTreeMap<&Owner, Vec<&PodSnapshot>> = BTreeMap::new();
    for pod in &snapshot.pods {
        if let Some(owner) = &pod.owner
            && !pod.terminating
        {
            let ready = by_owner.entry(owner).or_default();
            if pod.ready {
                ready.push(pod);
            }
        }
    }
    let (down, up): (Vec<_>, Vec<_>) = by_owner.into_iter().partition(|(_, pods)| pods.is_empty());
    if !down.is_empty() {
        let names: Vec<_> = down.iter().map(|(owner, _)| application(owner)).collect();
        forecast.unknown(abbreviated(&names), "no pod is ready");
    }
    let running_workloads = up.into_iter().map(|(owner, pods)| Workload {
        owner,
        nodes: pods.iter().map(|&pod| pod.node.as_str()).collect(),
        services: pods
            .iter()
            .flat_map(|&pod| pod.services.iter().map(String::as_str))
            .collect(),
        obstacles: snapshot
            .obstacles
            .get(owner)
            .into_iter()
            .flatten()
            .collect(),
        pods,
    });
    running_workloads.collect()
}

/// Cluster-wide facts, computed once and shared by all workloads.
struct ClusterFacts<'a> {
    snapshot: &'a Snapshot,
    grace_seconds: u64,
    /// For each Service, the nodes that run its ready pods.
    service_nodes: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// The Services with a cluster IP that also route to pods that are not ready.
    unready_services: BTreeSet<&'a str>,
    /// The machines without which the control plane cannot replace pods.
    essential: BTreeSet<String>,
}

impl<'a> ClusterFacts<'a> {
    fn new(snapshot: &'a Snapshot, workloads: &[Workload<'a>], forecast: &Forecast) -> Self {
        let mut service_nodes: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for &pod in workloads.iter().flat_map(|workload| &workload.pods) {
            for service in &pod.services {
                service_nodes.entry(service).or_default().insert(&pod.node);
            }
        }
        let services = snapshot.services.iter();
        let unready =
            services.filter(|service| service.publishes_not_ready && !service.address.is_empty());
        let outages = forecast.findings.iter().filter(|finding| {
            finding.severity == Severity::Critical
                && finding.trigger == Trigger::Fails
                && matches!(finding.rule, Rule::Quorum | Rule::SingleInstance)
        });
        Self {
            snapshot,
            grace_seconds: grace_seconds(snapshot),
            service_nodes,
            unready_services: unready.map(|service| service.name.as_str()).collect(),
            essential: outages
                .flat_map(|finding| finding.machines.clone())
                .collect(),
        }
    }

    /// Returns the platform component that fails with the workload's only node, and the
    /// consequence.
    fn provided_by(&self, workload: &Workload<'_>) -> Option<(Component, String)> {
        workload.services.iter().find_map(|&service| {
            if self.service_nodes.get(service)?.len() > 1 {
                return None;
            }
            if is_dns(service) {
                return Some((Component::Dns, "cluster DNS is unavailable during the outage".to_owned()));
            }
            let mut webhooks = self.snapshot.webhooks.iter();
            let (webhook, _) = webhooks.find(|(_, target)| *target == service)?;
            let consequence =
                format!("during the outage, the API server rejects requests that need the webhook {webhook} (`failurePolicy: Fail`)");
            Some((Component::Webhook, consequence))
        })
    }
}

pub(crate) fn is_dns(service: &str) -> bool {
    let is_usual = service.ends_with("/kube-dns") || service.ends_with("coredns");
    service.starts_with("kube-system/") && is_usual || service == "openshift-dns/dns-default"
}

impl Workload<'_> {
    fn subject(&self, provides: Option<Component>) -> Subject {
        Subject::Workload {
            owner: self.owner.clone(),
            services: self.services.iter().map(ToString::to_string).collect(),
            provides,
        }
    }
}

fn on_one_node(workload: &Workload<'_>, context: &ClusterFacts<'_>) -> Option<Prediction> {
    let node = *workload.nodes.first()?;
    let is_known_kind = workload.owner.kind.has_replicas();
    // Ignore debug pods and single-node DaemonSets that no Service selects.
    if !is_known_kind && workload.services.is_empty() {
        return None;
    }
    let (provides, consequence) = context.provided_by(workload).unzip();
    let placement = match workload.pods.len() {
        1 => format!("its only ready pod runs on {node}"),
        count => format!("all {count} ready pods run on {node}"),
    };
    let name = application(workload.owner);
    let finding = |severity: Severity, rule: Rule, outage: &str| {
        let severity = provides.map_or(severity, |_| Severity::Critical);
        Prediction::new(
            severity,
            rule,
            workload.subject(provides),
            format!("{name} is down {outage}"),
        )
        .when(Trigger::Fails, [node])
        .evidence([&placement])
        .evidence(&consequence)
        .fix(SPREAD)
    };
    if !is_known_kind && workload.owner.kind != OwnerKind::Pod {
        let outage = "until the node returns, unless an operator replaces the pod";
        return Some(finding(Severity::Warning, Rule::SingleInstance, outage));
    }
    let blockers = replacement_blockers(workload, node, context);
    if let Some((_, fix)) = blockers.first() {
        let fix = format!("{SPREAD}, and {fix}");
        let reasons = blockers.into_iter().map(|(reason, _)| reason);
        let finding = finding(
            Severity::Critical,
            Rule::NotReplaced,
            "until the node returns",
        );
        return Some(finding.evidence(reasons).fix(fix));
    }

    let pods = workload.pods.iter();
    let toleration = pods.filter_map(|pod| pod.toleration_seconds).min()?;
    let phases = [
        (
            takeover_seconds(context.snapshot, node),
            "controller manager failover",
        ),
        (Some(context.grace_seconds), "until NotReady"),
        (u64::try_from(toleration).ok(), "toleration"),
        (Some(STARTUP_SECONDS), "startup"),
    ];
    let seconds: u64 = phases.iter().filter_map(|(seconds, _)| *seconds).sum();
    let phases = phases
        .into_iter()
        .filter_map(|(seconds, phase)| Some(format!("{} s {phase}", seconds?)));
    let phases = Vec::from_iter(phases).join(" + ");

    let quota = workload
        .obstacles
        .iter()
        .find_map(|obstacle| match obstacle {
            Obstacle::Quota(message) => Some(message),
            _ => None,
        });
    if let Some(message) = quota {
        let outage = format!("for more than {seconds} s ({phases})");
        let reason =
            format!("the terminating pod temporarily counts against the quota; dry run: {message}");
        let finding = finding(Severity::Warning, Rule::NotReplaced, &outage).evidence([reason]);
        return Some(finding.fix(format!(
            "{SPREAD}, and leave room in the quota for one more pod"
        )));
    }
    let outage = format!("for {} ({phases})", about(seconds));
    Some(finding(Severity::Warning, Rule::SingleInstance, &outage).downtime(seconds))
}

/// Returns the reasons why Kubernetes would not replace the pods of a failed node.
fn replacement_blockers(
    workload: &Workload<'_>,
    node: &str,
    context: &ClusterFacts<'_>,
) -> Vec<Blocker> {
    let mut blockers = Vec::new();
    let pods = || workload.pods.iter();
    if pods().all(|pod| pod.tie.is_some()) {
        blockers.extend(
            pods()
                .find_map(|pod| pod.tie.as_ref())
                .map(|tie| match tie {
                    NodeConstraint::Claim(claim) => (
                        format!(
                            "the volume for PersistentVolumeClaim {claim} exists only on {node}"
                        ),
                        "replicate the data or use storage that other nodes can mount",
                    ),
                    NodeConstraint::Field(field) => (
                        format!("the pod's `{field}` pins it to {node}"),
                        "allow the pod to run on other nodes",
                    ),
                }),
        );
    }
    blockers.extend(workload.obstacles.iter().copied().filter_map(to_blocker));

    let of_controller = match workload.owner.kind {
        OwnerKind::Pod => Some(("the pod has no controller", "use a Deployment")),
        OwnerKind::StatefulSet => Some((
            "a StatefulSet does not replace a pod that is stuck terminating on a failed node",
            "taint failed nodes with `node.kubernetes.io/out-of-service`",
        )),
        _ if pods().all(|pod| pod.toleration_seconds.is_none()) => Some((
            "the pod tolerates an unreachable node indefinitely",
            "narrow the pod's `tolerations` or set `tolerationSeconds`",
        )),
        _ => None,
    };
    blockers.extend(of_controller.map(|(reason, fix)| (reason.to_owned(), fix)));
    if context.essential.contains(node) {
        let reason = format!("the control plane cannot replace pods without {node}");
        blockers.push((reason, "make the control plane redundant"));
    }
    blockers
}

/// Returns `None` for an obstacle that resolves itself.
fn to_blocker(obstacle: &Obstacle) -> Option<Blocker> {
    Some(match obstacle {
        Obstacle::Quota(_) => return None,
        Obstacle::Rejected(message) => (
            format!("the API rejects a new pod; dry run: {message}"),
            "change the pod template or the policy that rejects it",
        ),
        Obstacle::MissingConfigMap(name) => (
            format!("the pod needs the ConfigMap {name}, which no longer exists"),
            "restore the ConfigMap",
        ),
        Obstacle::OwnWebhook(name) => (
            format!("a new pod must be admitted by its own webhook {name}"),
            "exclude the workload's namespace with the webhook's `namespaceSelector`",
        ),
        Obstacle::LocalImage(image) => (
            format!("the pod has `imagePullPolicy: Never`, and no other node has the image {image}"),
            "push the image to a registry",
        ),
        Obstacle::AttachedVolume(claim) => (
            format!(
                "the ReadWriteOnce volume for PersistentVolumeClaim {claim} stays attached to a failed node"
            ),
            "taint failed nodes with `node.kubernetes.io/out-of-service`",
        ),
        Obstacle::NoOtherNode => (
            "every other node is not ready, cordoned, tainted or excluded by the pod's `nodeSelector`"
                .to_owned(),
            "provide a second node that can run the pod",
        ),
    })
}

/// Reports deleted ConfigMaps, without which a running pod cannot start again.
fn missing_config_maps(workload: &Workload<'_>) -> Vec<Prediction> {
    let obstacles = workload.obstacles.iter().copied();
    let missing = obstacles.filter(|obstacle| matches!(obstacle, Obstacle::MissingConfigMap(_)));
    let predictions = missing.filter_map(to_blocker).map(|(reason, fix)| {
        let name = application(workload.owner);
        let summary = format!("{name} loses a pod and cannot start a replacement");
        let subject = workload.subject(None);
        Prediction::new(Severity::Critical, Rule::NotReplaced, subject, summary)
            .when(Trigger::Reboots, workload.nodes.iter().copied())
            .evidence([reason])
            .fix(fix)
    });
    predictions.collect()
}

/// Checks a workload that spans several nodes. It stays up, but may not recover fully.
fn on_several_nodes(workload: &Workload<'_>, context: &ClusterFacts<'_>) -> Vec<Prediction> {
    let name = application(workload.owner);
    let warning = |rule: Rule, summary: String| {
        Prediction::new(Severity::Warning, rule, workload.subject(None), summary)
            .when(Trigger::Fails, workload.nodes.iter().copied())
    };
    // Only a warning, because a policy may treat the controller differently from the user who sent
    // the dry run.
    let obstacles = workload.obstacles.iter().copied();
    let rejections = obstacles.filter(|obstacle| matches!(obstacle, Obstacle::Rejected(_)));
    let not_replaced = rejections.filter_map(to_blocker).map(|(reason, fix)| {
        let summary = format!("{name} loses a pod and cannot start a replacement");
        warning(Rule::NotReplaced, summary)
            .evidence([reason])
            .fix(fix)
    });
    let services = workload.services.iter();
    let unready = services.filter(|service| context.unready_services.contains(**service));
    let unready = unready.map(|service| {
        let summary = format!("the Service {service} keeps sending requests to the lost pod");
        warning(Rule::NoFailover, summary)
            .evidence(["the Service has `publishNotReadyAddresses: true`"])
            .fix("remove that setting, or give clients a second Service without it")
    });
    not_replaced.chain(unready).collect()
}
