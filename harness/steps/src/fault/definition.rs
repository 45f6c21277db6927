//! The behavior that the module of a fault declares.

use std::fmt::Display;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use jiff::Timestamp;
use quorate_model::{Effect, FaultAction, FaultMode, MachineName, Service};
use quorate_remote::capability::Capability;

use super::error::Result;
use super::tools::FaultTools;

/// The effects of a fault, its requirements, and how it is injected and reverted.
///
/// Start from [`Self::on_machine`] or [`Self::from_outside`] for a lasting fault, and from
/// [`Self::default`] for a transient one. Set either `script`, or `inject` and `restore`.
#[derive(Default)]
pub struct FaultSpec {
    /// Becomes [`FaultAction::mode`].
    pub(super) mode: FaultMode,
    /// Becomes [`FaultAction::effects`].
    pub(super) effects: Vec<Effect>,
    /// Becomes [`FaultAction::subject`]. For a fault in pods, the default is their selector.
    pub(super) subject: Option<String>,
    /// Becomes [`FaultAction::details`].
    pub(super) details: String,
    /// The changes that a lasting fault makes, for the owner of the cluster.
    pub changes: Option<Changes>,

    /// Whether a fault in pods hits only one of them. Without `on`, its node is chosen at random.
    pub(super) hits_one_pod: bool,
    /// The time limit that the step sets for itself, if any. It is shorter than [`super::LIMIT`].
    pub time_limit: Option<Duration>,

    /// The service that the machine must have. Use kubelet for a fault that works only on nodes.
    pub acts_on: Option<Service>,
    /// The services that must run on the machine to inject the fault.
    pub(super) needs: &'static [Service],
    /// The services that must run on the machine to revert the fault.
    pub needs_to_restore: &'static [Service],
    /// Whether the machine must be connected to the private network.
    pub(super) needs_network: bool,
    /// The capability that the provider and its host must have. `SeparateDisk` also gives the
    /// machines such a disk.
    pub requires: Option<Capability>,
    /// The programs that the machine must have, beyond a shell and what kubelet needs. Other
    /// requirements that `lacks.sh` knows can be listed too.
    pub programs: &'static [&'static str],
    /// The alternative to suggest, if the fault works only in clusters that kubeadm built.
    pub(super) without_kubeadm: Option<&'static str>,
    /// Whether the fault can stay active while its machine is switched off and on.
    pub(super) outlasts_boot: bool,
    /// Prevents other steps on the same machine while this fault is active. Only for conflicts that
    /// `rules::conflict` cannot derive from the other fields.
    pub(super) excludes: Option<Excludes>,

    /// A capability without which the fault is milder than a real one, and a phrase that says how.
    pub milder_without: Option<(Capability, &'static str)>,
    /// A phrase that says how the fault is milder in containers that Quorate did not build.
    pub milder_in_containers: Option<&'static str>,
    /// The fix to suggest if the fault dropped no packet, instead of the general one.
    pub(super) fix_if_missed: Option<&'static str>,

    /// The script that injects and reverts the fault on a machine.
    pub(super) script: Option<ScriptFn>,
    /// Finds more arguments for the script, just before it injects the fault.
    pub(super) look_up: Option<LookUp>,
    /// Bash that precedes the script when it injects the fault.
    pub(super) input: Option<Input>,
    /// Injects a fault that has no script.
    pub(super) inject: Option<ActionFn>,
    /// Reverts a fault that has no script.
    pub(super) restore: Option<ActionFn>,
    /// Fails if the rest of the cluster lacks something that the revert needs. It runs before the
    /// injection, and changes nothing.
    pub(super) check_preconditions: Option<PreconditionFn>,
}

/// Given the next step and its spec, returns whether that step must be refused.
type Excludes = Box<dyn Fn(&FaultAction, &FaultSpec) -> bool + Send + Sync>;

/// Acts on a machine, and reads back what it has done.
type ActionFn = for<'a> fn(
    &'a FaultTools<'a>,
    &'a MachineName,
    &'a FaultAction,
) -> LocalBoxFuture<'a, Result<Confirmation>>;

/// Looks at the cluster before a fault is injected into these machines.
type PreconditionFn =
    for<'a> fn(&'a FaultTools<'a>, &'a [MachineName]) -> LocalBoxFuture<'a, Result<()>>;

/// Finds arguments for the script on a machine.
type LookUp = for<'a> fn(
    &'a FaultTools<'a>,
    &'a MachineName,
    &'a FaultAction,
) -> LocalBoxFuture<'a, Result<Vec<String>>>;

/// Prepares the script for a machine.
type ScriptFn = Box<dyn Fn(&FaultTools<'_>, &MachineName) -> Script + Send + Sync>;

/// Prepares the input of a script, from the Bash that sets the variables of the user's commands.
type Input = Box<dyn Fn(&str) -> String + Send + Sync>;

/// What a fault changes in a cluster until it is reverted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Changes {
    /// What it does, as a phrase: `drops packets …`.
    pub how: &'static str,
    /// Whether the machine reverts it if the host that runs Quorate is gone for [`super::LEASE`].
    pub ends_itself: bool,
}

impl FaultSpec {
    /// A lasting fault with a script. In an existing cluster, a timer on the machine reverts the
    /// fault if Quorate disappears. `how` becomes [`Changes::how`].
    pub(super) fn on_machine(how: &'static str) -> Self {
        Self::lasting(Changes {
            how,
            ends_itself: true,
        })
    }

    /// A lasting fault that only Quorate can revert. `how` becomes [`Changes::how`].
    pub(super) fn from_outside(how: &'static str) -> Self {
        Self::lasting(Changes {
            how,
            ends_itself: false,
        })
    }

    fn lasting(changes: Changes) -> Self {
        Self {
            mode: FaultMode::Lasting,
            changes: Some(changes),
            ..Self::default()
        }
    }

    /// Whether the fault with this spec acts on a service, or needs it to be running.
    pub(super) fn uses(&self, service: Service) -> bool {
        let is_target = self
            .effects
            .iter()
            .any(|effect| effect.service() == Some(service));
        is_target || self.needs.contains(&service)
    }
}

/// A script for a machine, with its arguments. It exits with 3 if the fault has already ended, with
/// 6 if a part of it has, with 4 if it refuses to inject it, and with 5 if its last line explains another
/// error.
pub(super) struct Script {
    pub(super) text: &'static str,
    /// The arguments that inject the fault. Those of `look_up` follow.
    pub(super) inject: Vec<String>,
    /// The arguments that revert it.
    pub(super) undo: Vec<String>,
}

/// The arguments of a script.
pub(super) fn args(args: &[&dyn Display]) -> Vec<String> {
    args.iter().map(ToString::to_string).collect()
}

/// What was done to a machine and confirmed.
pub(super) struct Confirmation {
    /// The wall clock just before it.
    pub(super) begun: Timestamp,
    /// What was read back.
    pub(super) proof: String,
}
