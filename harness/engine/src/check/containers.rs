//! Whether containers have crashed on machines that no fault had hit.

use super::invariant::Violation;
use crate::history::History;
use crate::model::Service;

/// Kubernetes rounds the end of a container down to this many seconds.
const ROUNDING: f64 = 1.0;
/// By this many seconds, a container can seem to have ended before the fault that killed it.
const SLACK: f64 = 2.0;
/// These exit on purpose when they cannot renew their lease.
const STEP_DOWN: [Service; 2] = [Service::KubeControllerManager, Service::KubeScheduler];

/// The first crash since `since`, on a machine that no fault had hit by then.
pub(super) fn crashed(history: &History, since: f64) -> Option<Violation> {
    let (at, exit) = history.exits.iter().find(|(at, exit)| {
        let mut faults = history.faults.iter();
        let was_hit = faults.any(|it| it.machine == exit.node && it.begun <= at + SLACK);
        let steps_down = exit.pod.starts_with("kube-system/")
            && STEP_DOWN.iter().any(|it| it.as_str() == exit.container);
        at + ROUNDING > since && !was_hit && !steps_down
    })?;
    Some(Violation {
        message: format!("{exit}, although no fault had hit that machine"),
        began: Some(*at),
    })
}

#[cfg(test)]
mod tests {
    use jiff::{SignedDuration, Timestamp};

    use super::*;
    use crate::event::{Event, Exit, What};
    use crate::model::Verb;

    fn wall(at: i64) -> Timestamp {
        Timestamp::UNIX_EPOCH + SignedDuration::from_secs(1000 + at)
    }

    /// The steps begin at 10.5 s, and master1 is isolated at 20 s. The exit is reported at 60 s.
    fn counts(container: &str, node: &str, ended: i64) -> bool {
        let fault = What::Fault {
            step: Some(0),
            verb: Verb::Isolate,
            machine: "master1".to_owned(),
            begun: wall(20),
            reverted: Vec::new(),
            proof: String::new(),
        };
        let exit = What::Exit(Exit {
            pod: format!("kube-system/{container}-{node}"),
            container: container.to_owned(),
            node: node.to_owned(),
            code: 2,
            ended: wall(ended),
        });
        let events = [(20, fault), (60, exit)].map(|(at, what)| Event {
            at: at as f64,
            wall: wall(at),
            what,
        });
        crashed(&History::of(&events), 10.5).is_some()
    }

    #[test]
    fn a_crash_counts_unless_its_machine_was_hit_before() {
        assert!(counts("etcd", "master2", 30));
        assert!(counts("etcd", "master1", 15));
        assert!(!counts("etcd", "master1", 30));
    }

    #[test]
    fn a_crash_before_the_steps_does_not_count() {
        assert!(!counts("etcd", "master2", 5));
        assert!(!counts("etcd", "master2", -500));
    }

    #[test]
    fn a_crash_in_the_second_in_which_the_steps_began_counts() {
        assert!(counts("etcd", "master2", 10));
    }

    #[test]
    fn a_leader_may_step_down() {
        assert!(!counts("kube-scheduler", "master2", 30));
    }
}
