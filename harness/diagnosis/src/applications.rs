//! Applications that the failure depends on, and why Kubernetes has not given them back their pods.

use std::collections::BTreeMap;

use quorate_model::history::{History, Refusal};
use quorate_model::snapshot::{NodeConstraint, PodSnapshot, ServiceSnapshot};
use quorate_model::text::whole_seconds;
use quorate_model::{Moment, SymptomKind};

use crate::case::{Case, is_dns};
use crate::finding::{REMOVE_CAUSE, application, list};
use crate::{Finding, FindingKind, Stop};

/// The default of `unhealthy-zone-threshold`, in percent.
const NO_EVICTIONS: usize = 55;
const SPREAD: &str =
    "run two or more pods, and keep them on different machines with `topologySpreadConstraints`";

/// Why the missing pods of an application are not replaced.
struct Obstacle {
    seen: String,
    /// What to change, if that is known.
    change: Option<&'static str>,
}

impl Obstacle {
    fn new(seen: String, change: &'static str) -> Self {
        Self {
            seen,
            change: Some(change),
        }
    }

    /// A finding with the text `because`, and this obstacle as its evidence and remedy.
    fn explains(self, because: String) -> Finding {
        Finding {
            change: self.change.map(str::to_owned),
            ..Finding::new(FindingKind::NotReplaced, because).seen([self.seen])
        }
    }
}

pub(crate) fn without_pods(case: &Case<'_>) -> Vec<Finding> {
    pods_by_owner(case)
        .iter()
        .filter_map(|(owner, pods)| explain(case, owner, pods))
        .collect()
}

/// A finding for each of these applications, which have stopped with a lost machine. `whole` is the
/// history up to the end of the run.
pub(crate) fn stranded(case: &Case<'_>, stops: &[&Stop], whole: &History) -> Vec<Finding> {
    let by_owner = pods_by_owner(case);
    let each = stops.iter().map(|stop| {
        let pods = by_owner.get(stop.name.as_str()).into_iter().flatten();
        let (stranded, others): (Vec<&PodSnapshot>, Vec<_>) =
            pods.partition(|it| case.is_lost(&it.node));
        let refusal = whole.refusal(&stop.name, &(stop.start..stop.start + stop.duration));
        let obstacle = refusal
            .map(refused)
            .or_else(|| obstacle(case, &stop.name, &stranded, &others));
        on_one_machine(&stop.name, &stop.machine, "", obstacle).seen([format!(
            "it had no ready pod for {}",
            whole_seconds(stop.duration)
        )])
    });
    each.collect()
}

/// `need` ends the sentence.
fn on_one_machine(
    owner: &str,
    machines: impl IntoIterator<Item = impl AsRef<str>>,
    need: &str,
    obstacle: Option<Obstacle>,
) -> Finding {
    let finding = Finding::new(
        FindingKind::SingleInstance,
        format!(
            "all pods of {} were on {}{need}",
            application(owner),
            list(machines)
        ),
    );
    let change = match obstacle.as_ref().and_then(|it| it.change) {
        Some(other) => format!("{SPREAD}. Or {other}"),
        None => SPREAD.to_owned(),
    };
    finding.seen(obstacle.map(|it| it.seen)).change(change)
}

fn pods_by_owner<'a>(case: &Case<'a>) -> BTreeMap<&'a str, Vec<&'a PodSnapshot>> {
    let mut by_owner: BTreeMap<&str, Vec<&PodSnapshot>> = BTreeMap::new();
    for pod in case.snapshot.pods.iter().filter(|it| !it.owner.is_empty()) {
        by_owner.entry(&pod.owner).or_default().push(pod);
    }
    for pod in case.history.deleted_pods() {
        by_owner.entry(&pod.owner).or_default();
    }
    by_owner
}

fn explain(case: &Case<'_>, owner: &str, pods: &[&PodSnapshot]) -> Option<Finding> {
    let is_stranded = |pod: &PodSnapshot| {
        case.is_lost(&pod.node) || case.has_fault(&pod.node) && !case.is_ready(&pod.node)
    };
    let (stranded, others): (Vec<&PodSnapshot>, Vec<_>) =
        pods.iter().partition(|it| is_stranded(it));
    let name = application(owner);
    let refusal = lasting_refusal(case.history, owner, &others);
    let obstacle = refusal
        .map(refused)
        .or_else(|| obstacle(case, owner, &stranded, &others));
    let cannot_start = refusal.is_some() || others.iter().any(|it| it.trouble.is_some());
    if others.iter().any(|it| {
        it.ready
            && case
                .history
                .pods
                .get(&it.name)
                .is_some_and(|then| then.ready)
    }) {
        // It still serves, so only a check of its pods can have failed.
        // The check `cluster: working` ignores pods on lost machines, so only other pods can make it fail.
        let is_meant = case.has_symptom()
            && case.names(owner)
            && (case.shows(&[SymptomKind::PodsMissing])
                || cannot_start
                    && case.shows(&[SymptomKind::PodsNotReady, SymptomKind::ConditionUnmet]));
        let obstacle = obstacle.filter(|_| is_meant)?;
        return Some(obstacle.explains(format!("{name} does not get all its pods back")));
    }

    let mut services = case
        .snapshot
        .services
        .iter()
        .filter(|it| pods.iter().any(|pod| pod.services.contains(&it.name)));
    let need = services
        .find_map(|it| need_for(case, it))
        .or_else(|| case.names(owner).then(String::new))?;
    let mut machines = Vec::from_iter(stranded.iter().map(|it| &it.node));
    machines.sort();
    machines.dedup();
    // Pods elsewhere that merely are not ready have another problem.
    let has_moved =
        !stranded.is_empty() && (others.is_empty() || stranded.iter().all(|it| it.terminating));
    let obstacle = obstacle.filter(|_| has_moved || cannot_start)?;
    Some(if has_moved {
        on_one_machine(owner, machines, &need, Some(obstacle))
    } else {
        obstacle.explains(format!("{name} has no ready pod{need}"))
    })
}

/// If the failure depends on a Service: the end of a sentence that says how.
fn need_for(case: &Case<'_>, service: &ServiceSnapshot) -> Option<String> {
    let is_quoted = |text: &str| {
        let mut errors = case.survivors().flat_map(|(_, it)| &it.errors);
        errors.any(|it| it.message.contains(text))
    };
    let mut webhooks = case.snapshot.webhooks.iter();
    if let Some((webhook, _)) = webhooks.find(|(name, of)| {
        **of == service.name && (is_quoted(name) || case.shows(&[SymptomKind::NotAdmitted]))
    }) {
        return Some(format!(
            ", and the API refuses requests without its webhook {webhook} (`failurePolicy: Fail`)"
        ));
    }
    if case.is_about(service) {
        return Some(if is_dns(service) {
            ", so no pod can look up names".to_owned()
        } else {
            String::new()
        });
    }
    // A pod that the failure names may say what it cannot reach.
    let mut errors = case.survivors().flat_map(|(_, it)| &it.errors);
    let caller = errors.find(|it| {
        !service.address.is_empty()
            && it.message.contains(&service.address)
            && case.names(&it.program)
    })?;
    Some(format!(
        ", and {} cannot reach its Service {}",
        caller.program, service.name
    ))
}

/// A refusal since the last fault, unless one of these `pods` of the application has come after it.
fn lasting_refusal<'a>(
    history: &'a History,
    owner: &str,
    pods: &[&PodSnapshot],
) -> Option<&'a Refusal> {
    let refusal = history.refusal(owner, &(history.last_change()..Moment::NEVER))?;
    let is_older =
        |pod: &&PodSnapshot| pod.terminating || history.was_ready(owner, &pod.name, refusal.at);
    pods.iter().all(is_older).then_some(refusal)
}

fn refused(refusal: &Refusal) -> Obstacle {
    Obstacle::new(
        format!(
            "Kubernetes could not create a new pod: `{}`",
            refusal.message
        ),
        REMOVE_CAUSE,
    )
}

fn obstacle(
    case: &Case<'_>,
    owner: &str,
    stranded: &[&PodSnapshot],
    others: &[&PodSnapshot],
) -> Option<Obstacle> {
    if let Some((pod, trouble)) = others
        .iter()
        .find_map(|it| Some((it, it.trouble.as_ref()?)))
    {
        if !pod.node.is_empty() {
            // The reason is in its log, or in a warning of Kubernetes.
            return Some(Obstacle {
                seen: format!("{} on {} does not start: {trouble}", pod.name, pod.node),
                change: None,
            });
        }
        let placement = pod
            .placement
            .as_ref()
            .map(|it| format!("; it has {it}"))
            .unwrap_or_default();
        return Some(Obstacle::new(
            format!("{} is not scheduled: {trouble}{placement}", pod.name),
            "make sure that another node can take it",
        ));
    }
    let pod = stranded.first()?;
    let delay = not_replaced(case, owner, pod);
    let (why, change) = match &pod.tie {
        None => return delay,
        Some(NodeConstraint::Claim(claim)) => (
            format!("the volume of its claim {claim} exists only there"),
            "give it a volume that other nodes can mount",
        ),
        Some(NodeConstraint::Field(field)) => (
            format!("its `{field}` names that node"),
            "let it run on other nodes",
        ),
    };
    let mut seen = format!("{} cannot leave {}, because {why}", pod.name, pod.node);
    seen.extend(delay.map(|it| format!("; also, {}", it.seen)));
    Some(Obstacle::new(seen, change))
}

/// Why Kubernetes has not created a successor for a pod on a lost node.
fn not_replaced(case: &Case<'_>, owner: &str, pod: &PodSnapshot) -> Option<Obstacle> {
    let (why, change) = match (owner.split('/').next()?, pod.toleration_seconds) {
        ("pod", _) => (
            "has no controller, so nobody replaces it".to_owned(),
            "run it as a Deployment",
        ),
        ("statefulset", _) => (
            "is not replaced until somebody acts, because a StatefulSet must never run a pod twice"
                .to_owned(),
            "give a dead node the taint `node.kubernetes.io/out-of-service`",
        ),
        ("deployment", None) => (
            "tolerates an unreachable node forever, so it is never replaced".to_owned(),
            "narrow its `tolerations`, or give them `tolerationSeconds`",
        ),
        ("deployment", _) if !pod.terminating && evictions_are_suspended(case) => (
            format!(
                "stays, because Kubernetes evicts no pods while {NO_EVICTIONS} % of the nodes or more are NotReady"
            ),
            "raise `unhealthy-zone-threshold` of the controller manager",
        ),
        ("deployment", Some(seconds)) if !pod.terminating => (
            format!(
                "stays for {seconds} s after its node has become NotReady (`tolerationSeconds`)"
            ),
            "lower its `tolerationSeconds` for `node.kubernetes.io/unreachable`",
        ),
        _ => return None,
    };
    Some(Obstacle::new(format!("{} {why}", pod.name), change))
}

fn evictions_are_suspended(case: &Case<'_>) -> bool {
    let nodes = &case.history.nodes;
    let not_ready = nodes.keys().filter(|it| !case.is_ready(it)).count();
    not_ready > 2 && 100 * not_ready >= NO_EVICTIONS * nodes.len()
}
