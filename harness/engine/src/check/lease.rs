//! Whether another machine has taken over a component of the control plane.

use serde_json::json;

use super::definition::{CheckSpec, Definition, IN_A_STEP};
use super::key::Key;
use super::statement::Check;
use crate::event::names::COMPONENT_LEASES;
use crate::fault::VerbExt;
use crate::history::History;
use crate::model::{Doubt, Judgement, Obstacle, Service, Topology};
use crate::syntax::table::{Field, Words};
use crate::written;

static COMPONENTS: Words<Service> = Words {
    what: "a component with a lease",
    words: &[
        ("kube-scheduler", Service::KubeScheduler),
        ("kube-controller-manager", Service::KubeControllerManager),
    ],
};
static MOVED: Words<()> = Words {
    what: "`moved`",
    words: &[("moved", ())],
};

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "lease: kube-scheduler",
            "Control plane component that holds the lease",
            || COMPONENTS.schema(),
        ),
        Field::required(
            "is: moved",
            "The lease has moved to another machine since the latest fault",
            || MOVED.schema(),
        ),
    ],
    decode: |given, problems| {
        let component = given.word("lease", &COMPONENTS, problems);
        given.word("is", &MOVED, problems)?;
        Some(Check::new(LeaseMoved {
            component: component?,
        }))
    },
};

/// The lease of a component has moved to another machine since the latest fault.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct LeaseMoved {
    pub component: Service,
}

impl Definition for LeaseMoved {
    fn spec(&self) -> CheckSpec<'_> {
        let words = format!("the lease of {} moved", self.component);
        CheckSpec {
            instead_of_always: Some(IN_A_STEP),
            watches: &[COMPONENT_LEASES],
            ..CheckSpec::new(words)
        }
    }

    fn judge(&self, _: &Topology, history: &History, _: f64) -> Result<Judgement, Doubt> {
        let name = self.component.as_str();
        let Some(fault) = &history.last_fault else {
            let reason = format!(
                "no fault has been injected yet, so the lease of {name} had no reason to move"
            );
            return Err(Doubt::new(Obstacle::Quorate, reason));
        };
        let verb = fault.verb.as_str();
        let Some(before) = fault.leaders.get(name) else {
            let reason = format!("the holder of the lease of {name} before `{verb}` is unknown");
            return Err(Doubt::new(Obstacle::Quorate, reason));
        };
        Ok(match history.leaders.get(name) {
            None => Judgement::False(format!("nobody holds the lease of {name}")),
            Some(now) if now == before => Judgement::False(format!(
                "{now} still holds the lease of {name}, as before `{verb}`"
            )),
            Some(_) => Judgement::True,
        })
    }
}

impl written::Check {
    /// The lease of the scheduler has moved to another machine since the latest fault. This cannot
    /// be an invariant.
    ///
    /// YAML: `{ lease: kube-scheduler, is: moved }`
    pub fn scheduler_lease_moved() -> Self {
        Self(json!({ "lease": Service::KubeScheduler, "is": "moved" }))
    }

    /// The lease of the controller manager has moved to another machine since the latest fault.
    /// This cannot be an invariant.
    ///
    /// YAML: `{ lease: kube-controller-manager, is: moved }`
    pub fn controller_manager_lease_moved() -> Self {
        Self(json!({ "lease": Service::KubeControllerManager, "is": "moved" }))
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::written_tests::assert_documented;
    use crate::written::Check;

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Check::scheduler_lease_moved(),
            Check::controller_manager_lease_moved(),
        ];
        assert_documented(include_str!("lease.rs"), &values);
    }
}
