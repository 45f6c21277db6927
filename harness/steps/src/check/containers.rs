//! Which containers have crashed.

use std::time::Duration;

use quorate_model::event::{Window, names};
use quorate_model::history::{ContainerExit, History, Periods, kubelet};
use quorate_model::{Cluster, DEFAULT_NAMESPACE, Moment, Obstacle, Subject, Symptom, Unknown};

use super::cluster::has_fault;
use super::except::Exception;
use super::invariant::Violation;
use super::observations;

/// Kubernetes rounds the times of a container down to this unit.
const ROUNDING: Duration = Duration::from_secs(1);
/// A kubelet reports the end of a container within this time.
const REPORT_DELAY: Duration = Duration::from_secs(4);

/// Fails while a crash before the steps `ended` may not have been reported.
pub(super) fn are_reported(
    except: &[Exception],
    cluster: &Cluster,
    history: &History,
    ended: Moment,
) -> Result<(), Unknown> {
    observations::watched(names::CONTAINERS, history, ended)?;
    for node in cluster.nodes().map(|it| it.name.as_str()) {
        if !excluded(node, except, cluster, history).is_ongoing() {
            kubelet::confirms_node(node, cluster, history).map_err(|silence| {
                let since = history.clock.show(silence.since);
                silence.unknown(format!("nobody has heard from {node} since {since}"))
            })?;
        }
    }
    if !history.is_older(ended, REPORT_DELAY) {
        return Err(Unknown::new(
            Obstacle::TooEarly,
            "kubelets report a crash after a moment",
        ));
    }
    Ok(())
}

/// Whether the pod with this qualified name is in the namespace. `None` stands for all namespaces.
fn is_in(namespace: Option<&str>, pod: &str) -> bool {
    let own = pod
        .split_once('/')
        .map_or(DEFAULT_NAMESPACE, |(own, _)| own);
    namespace.is_none_or(|namespace| namespace == own)
}

/// Fails if no pod was seen in the namespace. A misspelled namespace must not pass.
pub(super) fn has_pods(namespace: Option<&str>, history: &History) -> Result<(), Unknown> {
    let mut pods = history.pods.values().chain(history.deleted_pods());
    match namespace {
        Some(name) if !pods.any(|pod| is_in(namespace, &pod.pod)) => Err(Unknown::new(
            Obstacle::Quorate,
            format!("no pod was seen in the namespace {name}"),
        )),
        _ => Ok(()),
    }
}

/// Fails if the scenario may have destroyed the record of a crash before a kubelet could report it:
/// by deleting a pod without a grace period, or by powering off a node that already had a fault.
pub(super) fn require_visible_crashes(
    namespace: Option<&str>,
    except: &[Exception],
    cluster: &Cluster,
    history: &History,
    window: Window,
) -> Result<(), Unknown> {
    let counts = |node: &str, at: Moment| {
        at >= window.from && !excluded(node, except, cluster, history).overlaps(at, at)
    };
    let inconclusive = |cause: String| {
        let reason = format!("{cause}, which can hide a crash; exclude that time with `except`");
        Err(Unknown::new(Obstacle::Quorate, reason))
    };
    for deletion in &history.forced_deletions {
        if is_in(namespace, &deletion.pod) && counts(&deletion.node, deletion.at) {
            return inconclusive(format!("{} was deleted by force", deletion.pod));
        }
    }
    for power_cut in history.injected().filter(|fault| fault.verb.powers_off()) {
        let node = power_cut.machine.as_str();
        let before = power_cut.begun.just_before();
        if counts(node, before) && was_impaired(node, before, cluster, history) {
            return inconclusive(format!("{node} was powered off during another fault"));
        }
    }
    Ok(())
}

/// Whether a node had a fault, was cut off, or lacked its container runtime at this time.
fn was_impaired(name: &str, at: Moment, cluster: &Cluster, history: &History) -> bool {
    let Some(node) = cluster.nodes().find(|node| node.name.as_str() == name) else {
        return false;
    };
    let mut outages = history.runtime_outages(name).iter();
    has_fault(node, at, cluster, history) || outages.any(|outage| outage.contains(&at))
}

/// When no crash on a node would count.
fn excluded(node: &str, except: &[Exception], cluster: &Cluster, history: &History) -> Periods {
    let mut periods = Vec::from_iter(history.off(node).iter());
    for exception in except.iter().filter(|it| it.containers.is_empty()) {
        periods.extend(exception.periods(Some(node), None, cluster, history).iter());
    }
    periods.into_iter().collect()
}

/// The crashes that no exception leaves out, in the order in which they were reported.
pub(super) fn crashes(
    namespace: Option<&str>,
    except: &[Exception],
    cluster: &Cluster,
    history: &History,
    window: Window,
) -> Vec<Violation> {
    history
        .exits
        .iter()
        .filter(|it| it.ended + ROUNDING > window.from && it.ended <= window.to)
        .filter(|container| is_in(namespace, &container.exit.pod))
        .filter(|it| !has_ended_with_machine(it, history))
        .filter(|it| {
            !except
                .iter()
                .any(|exception| excludes(exception, it, cluster, history))
        })
        .map(|it| Violation {
            message: it.exit.to_string(),
            began: Some(it.ended),
            symptom: Symptom::from_iter([
                Subject::Pod(it.exit.pod.clone()),
                Subject::machine(&it.exit.node),
            ]),
        })
        .collect()
}

/// Whether the container ran when its machine went off. A paused machine keeps its containers.
fn has_ended_with_machine(container: &ContainerExit, history: &History) -> bool {
    let started = container.started.unwrap_or(container.ended);
    history.injected().any(|fault| {
        fault.machine == container.exit.node
            && fault.verb.powers_off()
            && started <= fault.confirmed
            && fault.begun < latest_end(container)
    })
}

/// Kubernetes rounds the end of a container down, but cannot report it before it has happened.
/// So it ended just before the earlier of these two times.
fn latest_end(container: &ContainerExit) -> Moment {
    container
        .reported
        .clamp(container.ended, container.ended + ROUNDING)
        - Duration::from_micros(1)
}

fn excludes(
    exception: &Exception,
    container: &ContainerExit,
    cluster: &Cluster,
    history: &History,
) -> bool {
    let exit = &container.exit;
    let is_named =
        exception.containers.is_empty() || exception.containers.contains(&exit.container);
    is_named
        && exception
            .periods(Some(&exit.node), None, cluster, history)
            .overlaps(container.ended, latest_end(container))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use jiff::{SignedDuration, Timestamp};
    use quorate_model::FaultAction;
    use quorate_model::event::{Event, EventKind, Exit};

    use super::*;
    use crate::check::except::During;
    use crate::check::tests::history_builder::cluster;
    use crate::fault::testing::action;

    fn wall(at: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_secs(1000 + at)
    }

    /// Whether the end of a scheduler on master1 counts. The steps begin at 10.5 s, and the fault
    /// hits master1 from 20 s to 21 s.
    fn counts(verb: FaultAction, ran: std::ops::Range<i64>, except: &[Exception]) -> bool {
        let fault = EventKind::Fault {
            step: Some(0),
            verb: Box::new(verb),
            machine: "master1".to_owned(),
            begun: wall(20),
            reverted: Vec::new(),
            proof: String::new(),
        };
        let exit = EventKind::Exit(Exit {
            pod: "kube-system/kube-scheduler-master1".to_owned(),
            container: "kube-scheduler".to_owned(),
            node: "master1".to_owned(),
            code: 2,
            is_out_of_memory: false,
            memory_limit: None,
            started: Some(wall(ran.start)),
            ended: Some(wall(ran.end)),
        });
        let events = [(21, fault), (60, exit)].map(|(at, what)| Event {
            at: Moment::from_secs(at as f64),
            wall: wall(at),
            what,
        });
        let window = Window {
            from: Moment::from_secs(10.5),
            steps_ended: Moment::from_secs(60.0),
            to: Moment::from_secs(60.0),
        };
        let history = History::of(&events);
        let count = |namespace| crashes(namespace, except, &cluster(), &history, window).len();
        assert_eq!(count(Some("kube-system")), count(None));
        assert_eq!(count(Some("default")), 0);
        count(None) > 0
    }

    #[test]
    fn a_crash_counts_from_the_second_in_which_the_steps_began() {
        assert!(!counts(action("isolate"), 0..9, &[]));
        assert!(counts(action("isolate"), 0..10, &[]));
        assert!(counts(action("isolate"), 0..30, &[]));
    }

    #[test]
    fn only_a_container_that_ran_when_the_power_went_off_has_not_crashed() {
        assert!(!counts(action("crash"), 0..30, &[]));
        assert!(counts(action("crash"), 0..15, &[]));
        assert!(counts(action("crash"), 25..30, &[]));
        assert!(counts(action("pause"), 0..30, &[]));
    }

    #[test]
    fn an_exception_leaves_out_only_its_containers_and_its_time() {
        for (container, ended, expected) in [
            ("kube-scheduler", 25, false),
            ("kube-scheduler", 27, true),
            ("etcd", 25, true),
        ] {
            let except = Exception {
                on: Vec::new(),
                containers: vec![container.to_owned()],
                during: Some(During::LocalFault),
                plus: Duration::from_secs(5),
            };
            let verb = action("kill-process: { name: a }");
            assert_eq!(
                counts(verb, 0..ended, &[except]),
                expected,
                "{container} {ended}"
            );
        }
    }
}
