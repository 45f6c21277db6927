//! Finds container crashes for the `none-crashed` invariant, and detects situations in which a
//! crash could have gone unreported.

use std::time::Duration;

use quorate_model::event::{Window, names};
use quorate_model::history::{ContainerExit, History, Periods, kubelet};
use quorate_model::{Cluster, MachineName, Moment, Obstacle, PodName, Subject, Symptom, Unknown};

use super::cluster::has_fault;
use super::except::Exception;
use super::invariant::Violation;
use super::observations;

/// Kubernetes truncates container timestamps to this resolution.
const ROUNDING: Duration = Duration::from_secs(1);
/// The maximum delay before a kubelet reports a container exit.
const REPORT_DELAY: Duration = Duration::from_secs(4);

/// Fails until every kubelet has had the chance to report crashes from before the steps `ended`.
pub(super) fn are_reported(
    except: &[Exception],
    cluster: &Cluster,
    history: &History,
    ended: Moment,
) -> Result<(), Unknown> {
    observations::require_current_watch(names::PODS, history, ended)?;
    for node in cluster.nodes().map(|node| &node.name) {
        if !excluded_periods(node, except, cluster, history).is_ongoing() {
            kubelet::confirms_node(node, cluster, history).map_err(|silence| {
                let since = history.clock.show(silence.since);
                silence.unknown(format!("no confirmed status from {node} since {since}"))
            })?;
        }
    }
    if !history.exceeds_scaled_age(ended, REPORT_DELAY) {
        return Err(Unknown::new(
            Obstacle::TooEarly,
            "kubelets may not have reported the latest crashes yet",
        ));
    }
    Ok(())
}

/// Returns true if `pod` is in `namespace`. `None` matches all namespaces.
fn is_in(namespace: Option<&str>, pod: &PodName) -> bool {
    namespace.is_none_or(|namespace| namespace == pod.namespace())
}

/// Fails if no pod was observed in `namespace`, so that a misspelled namespace cannot pass.
pub(super) fn has_pods(namespace: Option<&str>, history: &History) -> Result<(), Unknown> {
    let mut pods = history
        .pods
        .current()
        .values()
        .chain(history.pods.deleted());
    match namespace {
        Some(name) if !pods.any(|pod| is_in(namespace, &pod.pod)) => Err(Unknown::new(
            Obstacle::Quorate,
            format!("no pod was seen in the namespace {name}"),
        )),
        _ => Ok(()),
    }
}

/// Fails if the scenario may have destroyed the record of a crash before a kubelet could report it.
/// Force-deleting a pod can do that, and so can powering off a node that is already impaired.
pub(super) fn require_visible_crashes(
    namespace: Option<&str>,
    except: &[Exception],
    cluster: &Cluster,
    history: &History,
    window: Window,
) -> Result<(), Unknown> {
    let counts = |node: &MachineName, at: Moment| {
        at >= window.from && !excluded_periods(node, except, cluster, history).overlaps(at, at)
    };
    let inconclusive = |cause: String| {
        let reason = format!("{cause}, which can hide a crash; exclude that time with `except`");
        Err(Unknown::new(Obstacle::Quorate, reason))
    };
    for deletion in history.pods.forced_deletions() {
        if is_in(namespace, &deletion.pod) && counts(&deletion.node, deletion.at) {
            return inconclusive(format!("{} was deleted by force", deletion.pod));
        }
    }
    for power_cut in history
        .injected_faults()
        .filter(|fault| fault.action.powers_off())
    {
        let node = &power_cut.machine;
        let before = power_cut.begun.just_before();
        if counts(node, before) && was_impaired(node, before, cluster, history) {
            return inconclusive(format!("{node} was powered off during another fault"));
        }
    }
    Ok(())
}

/// Returns true if the node had a fault, was cut off, or had no container runtime at time `at`.
fn was_impaired(name: &MachineName, at: Moment, cluster: &Cluster, history: &History) -> bool {
    let Some(node) = cluster.nodes().find(|node| node.name == *name) else {
        return false;
    };
    let mut outages = history.runtime_outages(name).iter();
    has_fault(node, at, cluster, history) || outages.any(|outage| outage.contains(&at))
}

/// Returns the periods in which all crashes on `node` are ignored.
fn excluded_periods(
    node: &MachineName,
    except: &[Exception],
    cluster: &Cluster,
    history: &History,
) -> Periods {
    let mut periods: Vec<_> = history.off_periods(node).iter().collect();
    for exception in except
        .iter()
        .filter(|exception| exception.containers.is_empty())
    {
        periods.extend(exception.periods(Some(node), None, cluster, history).iter());
    }
    periods.into_iter().collect()
}

/// Returns the crashes that no exception excludes, in the order in which they were reported.
pub(super) fn crashes(
    namespace: Option<&str>,
    except: &[Exception],
    cluster: &Cluster,
    history: &History,
    window: Window,
) -> Vec<Violation> {
    history
        .pods
        .exits()
        .iter()
        .filter(|container| {
            container.ended + ROUNDING > window.from && container.ended <= window.to
        })
        .filter(|container| is_in(namespace, &container.exit.pod))
        .filter(|container| !has_ended_with_machine(container, history))
        .filter(|container| {
            !except
                .iter()
                .any(|exception| excludes(exception, container, cluster, history))
        })
        .map(|container| Violation {
            message: container.exit.to_string(),
            began: Some(container.ended),
            symptom: Symptom::from_iter([
                Subject::Pod(container.exit.pod.clone()),
                Subject::machine(&container.exit.node),
            ]),
        })
        .collect()
}

/// Returns true if the container was running when its machine was powered off. Pausing a machine
/// does not end its containers.
fn has_ended_with_machine(container: &ContainerExit, history: &History) -> bool {
    let started = container.started.unwrap_or(container.ended);
    history.injected_faults().any(|fault| {
        fault.machine == container.exit.node
            && fault.action.powers_off()
            && started <= fault.confirmed
            && fault.begun < latest_end(container)
    })
}

/// Returns the latest time at which the container can have exited. Its timestamp is truncated to
/// seconds, but the exit also precedes its report.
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

    /// Returns true if the exit of a scheduler on master1 counts as a crash. The steps begin at
    /// 10.5 s, and the fault is injected on master1 between 20 s and 21 s.
    fn counts(action: FaultAction, ran: std::ops::Range<i64>, except: &[Exception]) -> bool {
        let fault = EventKind::Fault {
            step: Some(0),
            action: Box::new(action),
            machine: "master1".into(),
            begun: wall(20),
            reverted: Vec::new(),
            proof: String::new(),
        };
        let exit = EventKind::Exit(Exit {
            pod: "kube-system/kube-scheduler-master1".into(),
            container: "kube-scheduler".to_owned(),
            node: "master1".into(),
            code: 2,
            is_out_of_memory: false,
            memory_limit: None,
            started: Some(wall(ran.start)),
            ended: Some(wall(ran.end)),
        });
        let events = [(21, fault), (60, exit)].map(|(at, what)| Event {
            at: Moment::from_secs(at as f64),
            wall: wall(at),
            kind: what,
        });
        let window = Window {
            from: Moment::from_secs(10.5),
            last_step_ended: None,
            steps_ended: Moment::from_secs(60.0),
            to: Moment::from_secs(60.0),
        };
        let history = History::from_events(&events);
        let count = |namespace| crashes(namespace, except, &cluster(), &history, window).len();
        assert_eq!(count(Some("kube-system")), count(None));
        assert_eq!(count(Some("default")), 0);
        count(None) > 0
    }

    #[test]
    fn crashes_count_from_the_second_in_which_the_steps_began() {
        assert!(!counts(action("isolate"), 0..9, &[]));
        assert!(counts(action("isolate"), 0..10, &[]));
        assert!(counts(action("isolate"), 0..30, &[]));
    }

    #[test]
    fn crashes_exclude_containers_ended_by_power_loss() {
        assert!(!counts(action("crash"), 0..30, &[]));
        assert!(counts(action("crash"), 0..15, &[]));
        assert!(counts(action("crash"), 25..30, &[]));
        assert!(counts(action("pause"), 0..30, &[]));
    }

    #[test]
    fn exception_excludes_only_matching_containers_and_periods() {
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
            let action = action("kill-process: { name: a }");
            assert_eq!(
                counts(action, 0..ended, &[except]),
                expected,
                "{container} {ended}"
            );
        }
    }
}
