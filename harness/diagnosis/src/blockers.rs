//! Explains why a workload has no working replacement pod, from what Kubernetes reports.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use quorate_model::event::Pod;
use quorate_model::history::{History, PodWarning};
use quorate_model::snapshot::PodSnapshot;
use quorate_model::{Moment, Owner, OwnerKind};

use crate::finding::{FindingKind, REMOVE_CAUSE};
use crate::logs::condense;
use crate::observed::{is_not_ready, lost, node_of, settings};
use crate::remedy::OUT_OF_SERVICE;

/// A pod that has been starting for this long is stuck, even if nothing has failed.
const SLOW_START: Duration = Duration::from_secs(45);

/// The fix for each reason in the scheduler's message, most specific first.
const SCHEDULING_FIXES: [(&str, &str); 6] = [
    (
        "volume node affinity",
        "replicate the data, or use storage that other nodes can mount",
    ),
    (
        "PersistentVolume's node affinity",
        "replicate the data, or use storage that other nodes can mount",
    ),
    (
        "anti-affinity",
        "add a node, or make the `podAntiAffinity` preferred instead of required",
    ),
    (
        "topology spread",
        "set `nodeTaintsPolicy: Honor` or `whenUnsatisfiable: ScheduleAnyway` in the `topologySpreadConstraints`",
    ),
    ("Insufficient", "add a node, or lower the pods' requests"),
    ("free ports", "add a node, or remove the pod's `hostPort`"),
];

/// What keeps a workload from running a pod.
pub(crate) struct Blocker {
    pub(crate) kind: FindingKind,
    /// A clause that can follow a colon.
    pub(crate) reason: String,
    pub(crate) fix: Option<String>,
}

impl Blocker {
    /// Adds what the pod logged last or keeps logging, if the reason comes without a fix.
    fn with_log(mut self, history: &History, pod: &str, node: Option<&str>) -> Self {
        let logged = node
            .and_then(|node| last_words(history, pod, node))
            .or_else(|| logged_by(history, pod).cloned());
        if let (None, Some(error)) = (&self.fix, logged) {
            self.reason += &format!("; it logged `{error}`");
        }
        self
    }

    fn new(reason: String, fix: Option<&str>) -> Self {
        Self {
            kind: FindingKind::NotReplaced,
            reason,
            fix: fix.map(str::to_owned),
        }
    }
}

/// Returns what keeps the new or restarted pods of `owner` from serving at the end of `history`.
pub(crate) fn of_start(history: &History, owner: &Owner) -> Option<Blocker> {
    of_start_during(history, owner, &(history.last_change()..Moment::NEVER))
}

/// Like [`of_start`], for the end of an earlier outage.
pub(crate) fn of_start_during(
    history: &History,
    owner: &Owner,
    outage: &Range<Moment>,
) -> Option<Blocker> {
    let at = outage.end.min(history.now);
    let is_stranded =
        |node: &str| is_not_ready(history, node, at) || lost(history, node).overlaps(at, at);
    let mut pods: Vec<&Pod> = history.pods.live_at(at).collect();
    pods.retain(|pod| pod.owner == *owner && !is_stranded(node_of(pod)));
    // Ignore a rejection if a pod was created after it.
    if let Some(refusal) = history.pods.refusal(owner, outage)
        && pods
            .iter()
            .all(|pod| history.pods.was_ready(owner, &pod.pod, refusal.at))
    {
        let reason = format!(
            "Kubernetes could not create a new pod: `{}`",
            refusal.message
        );
        let is_quota = refusal.message.contains("exceeded quota");
        let fix = if is_quota {
            "leave room in the quota for one more pod, because a terminating pod counts"
        } else {
            REMOVE_CAUSE
        };
        return Some(Blocker::new(reason, Some(fix)));
    }
    pods.retain(|pod| !pod.ready);
    let mut listed = history.latest_snapshot.pods.iter().filter(|pod| {
        at == history.now
            && pod.owner.as_ref() == Some(owner)
            && !pod.terminating
            && !pod.node.as_deref().is_some_and(is_stranded)
    });
    let reported = pods.iter().find_map(|pod| failed_step(history, pod));
    reported
        .or_else(|| {
            listed.find_map(|pod| {
                Some(waiting(pod)?.with_log(history, &pod.name, pod.node.as_deref()))
            })
        })
        .or_else(|| pods.iter().find_map(|pod| waited(history, pod)))
        .or_else(|| {
            pods.iter().find_map(|pod| {
                Some(slow_start(history, pod)?.with_log(history, &pod.pod, pod.node.as_deref()))
            })
        })
}

/// Returns why Kubernetes leaves `pod` on its failed node.
pub(crate) fn of_stranded(history: &History, pod: &Pod, at: Moment) -> Option<Blocker> {
    if !is_not_ready(history, node_of(pod), at) {
        return None;
    }
    if pod.owner.kind == OwnerKind::StatefulSet {
        let reason = format!(
            "a StatefulSet must never run a pod twice, so it does not replace {}",
            pod.pod
        );
        return Some(Blocker::new(reason, Some(OUT_OF_SERVICE)));
    }
    if pod.terminating || !pod.owner.kind.is_stateless() {
        return None;
    }
    let limit = match settings(history, &pod.owner)?.toleration_seconds {
        Some(seconds) => format!("for {seconds} s"),
        None => "indefinitely".to_owned(),
    };
    let fix = "lower `tolerationSeconds` for `node.kubernetes.io/unreachable` and `node.kubernetes.io/not-ready`";
    let reason = format!(
        "the pod on {} tolerates a failed node {limit}",
        node_of(pod)
    );
    Some(Blocker {
        kind: FindingKind::Toleration,
        ..Blocker::new(reason, Some(fix))
    })
}

/// Returns the most frequent new error in the logs of a pod.
pub(crate) fn logged_by<'a>(history: &'a History, pod: &str) -> Option<&'a String> {
    let mut errors = history
        .latest_snapshot
        .machines
        .values()
        .flat_map(|machine| &machine.errors);
    errors
        .find(|error| error.pod.as_deref() == Some(pod))
        .map(|error| &error.message)
}

/// Returns the last line that a pod logged before its latest crash.
fn last_words(history: &History, pod: &str, node: &str) -> Option<String> {
    let key = (node.to_owned(), pod.rsplit('/').next()?.to_owned());
    let (_exit, output) = history.crashed_pods.get(&key)?.message.split_once('\n')?;
    output.lines().last().map(condense)
}

fn latest_warning<'a>(
    history: &'a History,
    pod: &Pod,
    matches: impl Fn(&PodWarning) -> bool,
) -> Option<&'a PodWarning> {
    history
        .pods
        .warnings(&pod.pod)
        .iter()
        .rfind(|warning| matches(warning))
}

/// Whether Kubernetes reported that another node still had one of the pod's volumes.
fn awaits_volume(history: &History, pod: &Pod) -> bool {
    latest_warning(history, pod, |warning| {
        warning.message.starts_with("Multi-Attach")
    })
    .is_some()
}

/// Returns the step of a pod's start that kubelet reported as failed.
fn failed_step(history: &History, pod: &Pod) -> Option<Blocker> {
    // Mounts often fail briefly after a reboot. A pod gets its address once they have succeeded.
    if pod.address.is_none() {
        return [
            ("FailedAttachVolume", "cannot attach a volume"),
            ("FailedMount", "cannot mount a volume"),
            ("FailedCreatePodSandBox", "gets no sandbox"),
        ]
        .into_iter()
        .find_map(|(reason, problem)| {
            let warning = latest_warning(history, pod, |warning| warning.reason == reason)?;
            Some(Blocker::new(
                format!("{} {problem}: {}", pod.pod, warning.message),
                Some(if awaits_volume(history, pod) {
                    OUT_OF_SERVICE
                } else {
                    REMOVE_CAUSE
                }),
            ))
        });
    }
    let reports = unready_reports(history, pod);
    let starts: BTreeSet<_> = reports
        .iter()
        .filter_map(|(_, report)| report.started)
        .collect();
    let (since, _) = reports.first().filter(|_| starts.len() > 1)?;
    let has_startup_probe = settings(history, &pod.owner).is_some_and(|pod| pod.has_startup_probe);
    let has_failed = |probe: &str| {
        let message = format!("{probe} probe failed");
        let warning = latest_warning(history, pod, |warning| {
            warning.at >= *since && warning.message.starts_with(&message)
        });
        warning.is_some()
    };
    let (probe, fix) = [
        ("Startup", "raise the `startupProbe`'s `failureThreshold`, so that it covers the slowest start"),
        ("Liveness", match has_startup_probe {
            true => "make the `startupProbe` wait until the application can pass its `livenessProbe`",
            false => "add a `startupProbe` that covers the slowest start, such as one after a crash",
        }),
    ]
    .into_iter()
    .find(|(probe, _)| has_failed(probe))?;
    // A container that exits by itself fails its probes too. kubelet ends one with a signal.
    let exit = history
        .pods
        .exits()
        .iter()
        .rfind(|ended| ended.exit.pod == pod.pod);
    if exit.is_some_and(|ended| {
        ended.exit.is_out_of_memory || ![0, 137, 143].contains(&ended.exit.code)
    }) {
        return None;
    }
    let reason = format!(
        "the `{}Probe` keeps restarting {} before it is ready",
        probe.to_lowercase(),
        pod.pod
    );
    Some(Blocker {
        kind: FindingKind::ProbeKills,
        ..Blocker::new(reason, Some(fix))
    })
}

/// Returns the statuses of a pod since it was last ready.
fn unready_reports<'a>(history: &'a History, pod: &Pod) -> &'a [(Moment, Pod)] {
    let reports = history.pods.reports_of(&pod.pod);
    let last_ready = reports
        .iter()
        .rposition(|(_, report)| report.ready || report.uid != pod.uid);
    &reports[last_ready.map_or(0, |index| index + 1)..]
}

/// Returns the reason in the conditions or container states of a pod.
fn waiting(pod: &PodSnapshot) -> Option<Blocker> {
    let trouble = pod.trouble.as_ref()?;
    let Some(node) = &pod.node else {
        let known = SCHEDULING_FIXES
            .iter()
            .find(|(words, _)| trouble.contains(words));
        let fix = known.map_or("make sure that another node can run the pod", |(_, fix)| {
            fix
        });
        return Some(Blocker::new(
            format!("{} is not scheduled: {trouble}", pod.name),
            Some(fix),
        ));
    };
    let fix = match trouble.split(' ').next()? {
        // Every new pod is in these states for a while.
        "ContainerCreating" | "PodInitializing" => return None,
        "ErrImageNeverPull" | "ErrImagePull" | "ImagePullBackOff" => {
            Some("put the image in a registry from which every node can pull it")
        }
        "CreateContainerConfigError" => Some(REMOVE_CAUSE),
        "CrashLoopBackOff" => {
            let reason = format!("{} on {node} keeps exiting (CrashLoopBackOff)", pod.name);
            return Some(Blocker::new(reason, None));
        }
        _ => None,
    };
    Some(Blocker::new(
        format!("{} on {node} does not start: {trouble}", pod.name),
        fix,
    ))
}

/// Like [`waiting`], from the warnings about a pod. They remain after the problem has ended.
fn waited(history: &History, pod: &Pod) -> Option<Blocker> {
    let warning = latest_warning(history, pod, |warning| match pod.node {
        None => warning.reason == "FailedScheduling",
        Some(_) => warning.reason == "ErrImageNeverPull",
    })?;
    // The rest of the scheduler's message is about preemption.
    let message = warning.message.split(". ").next()?;
    waiting(&PodSnapshot {
        name: pod.pod.clone(),
        node: pod.node.clone(),
        trouble: Some(if pod.node.is_none() {
            message.to_owned()
        } else {
            format!("{} {message}", warning.reason)
        }),
        ..PodSnapshot::default()
    })
}

fn slow_start(history: &History, pod: &Pod) -> Option<Blocker> {
    let (since, _) = unready_reports(history, pod)
        .iter()
        .find(|(_, report)| report.address.is_some())?;
    if history.now - since.max(history.last_change()) < SLOW_START {
        return None;
    }
    let listed = history
        .latest_snapshot
        .pods
        .iter()
        .find(|listed| listed.name == pod.pod);
    let trouble =
        listed.and_then(|listed| listed.trouble.as_ref()?.strip_prefix("PodInitializing "));
    let failed_probe = latest_warning(history, pod, |warning| warning.reason == "Unhealthy");
    let detail = trouble.or(failed_probe.map(|warning| warning.message.as_str()))?;
    Some(Blocker::new(
        format!("{} does not become ready: {detail}", pod.pod),
        None,
    ))
}
