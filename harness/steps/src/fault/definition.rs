//! What the module of a fault says about it.

use std::fmt::Display;

use futures::future::LocalBoxFuture;
use jiff::Timestamp;
use quorate_model::{FaultAction, MachineName, Selector, Service};
use quorate_remote::capability::Capability;

use super::error::Result;
use super::tools::FaultTools;

/// What Quorate knows about a fault.
#[derive(Default)]
pub struct FaultSpec {
    /// Its name in scenario files.
    pub name: &'static str,
    /// What it acts on within the machine: a service, a unit, a program or a certificate.
    pub subject: Option<String>,
    /// Its other parameters, to be read after the machine's name.
    pub details: String,
    /// The step that reverts it. Without one, it is over as soon as it has happened.
    pub inverse: Option<FaultAction>,
    /// What it changes until then, for the owner of the cluster.
    pub changes: Option<Changes>,
    /// Whether it can stay active while its machine is switched off and on, although it needs
    /// `restore`.
    pub(super) outlasts_boot: bool,
    /// The pods that it acts on. Their nodes are its machines, unless the step names others.
    pub(super) pods: Option<Selector>,
    /// Whether the others may lose the machine's etcd member, although it is not disabled.
    pub(crate) risks_etcd: bool,
    /// The service that the machine must have.
    pub acts_on: Option<Service>,
    /// The services that must run on the machine to inject it.
    pub needs: &'static [Service],
    /// The services that must run on the machine to revert it with `restore`.
    pub needs_to_restore: &'static [Service],
    /// What a provider and its host must be capable of. `SeparateDisk` also gives the machines
    /// such a disk.
    pub requires: Option<Capability>,
    /// The programs that it needs on the machine, beyond a shell and what kubelet needs, and other
    /// needs that `attach/lacks.sh` knows. `requires` includes `etcd-disk` and `restart`.
    pub programs: &'static [&'static str],
    /// What to do instead in a cluster that kubeadm has not built, if it works only with kubeadm.
    pub(crate) without_kubeadm: Option<&'static str>,
    /// The script that injects it into a machine and reverts it. Without one, `inject` and
    /// `restore` do that.
    pub(super) script: Option<ScriptFn>,
    /// Asks the API for more arguments of the script, just before it injects the fault.
    pub(super) look_up: Option<LookUp>,
    /// The same while the fault lasts. The script gets all that was found when it reverts the fault.
    pub(super) look_up_again: Option<LookUp>,
    /// Its parameters as `in-pods.sh` takes them, if it can be confined to pods.
    pub(super) pod_parameters: Vec<String>,
    /// Bash that comes before the script when it injects the fault.
    pub(super) input: Option<Input>,
    /// Injects it into a machine.
    pub(super) inject: Option<ActionFn>,
    /// Reverts it on a machine, as a part of `restore`.
    pub(super) restore: Option<ActionFn>,
    /// Fails if the rest of the cluster lacks what the revert needs. It runs before the fault is
    /// injected, and changes nothing.
    pub(super) look: Option<PreconditionFn>,
    /// Whether a step cannot act on the machine while this fault is active, for a reason that the
    /// other fields do not give.
    pub(super) excludes: Option<fn(&FaultAction) -> bool>,
}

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
    /// A fault that is over as soon as it has happened, or a step that reverts others.
    pub(super) fn brief(name: &'static str) -> Self {
        Self {
            name,
            ..Self::default()
        }
    }

    /// A fault that lasts until `restore`, or until its script reverts it on the machine.
    pub(super) fn on_machine(name: &'static str, how: &'static str) -> Self {
        let changes = Some(Changes {
            how,
            ends_itself: true,
        });
        Self {
            inverse: Some(FaultAction::Restore),
            changes,
            ..Self::brief(name)
        }
    }

    /// A fault that lasts until `restore`. Only Quorate can revert it.
    pub(super) fn from_outside(name: &'static str, how: &'static str) -> Self {
        let changes = Some(Changes {
            how,
            ends_itself: false,
        });
        Self {
            inverse: Some(FaultAction::Restore),
            changes,
            ..Self::brief(name)
        }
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
