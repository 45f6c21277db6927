//! Refuses the steps and invariants that need SSH access which a cluster file does not give.

use std::fmt::Display;

use quorate_model::problem::Problem;
use quorate_model::{
    ClientId, Cluster, Machine, MachineName, SelectorArgument, SelectorRule, Service, StepTarget,
};
use quorate_remote::capability::Capability;
use quorate_steps::check::{Check, DeclaredInvariant, Invariant, OverSsh};
use quorate_steps::fault::{self, Fault, WithoutSsh};

use super::planner::Planner;
use crate::scenario::{Action, Step};

type Result = std::result::Result<(), Problem>;

/// Follows the steps in order, to know the machines that `chosen` can stand for.
pub(super) struct SshPlanner<'a> {
    cluster: &'a Cluster,
    planner: Planner<'a>,
}

impl<'a> SshPlanner<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        let planner = Planner::new(cluster);
        Self { cluster, planner }
    }

    /// Validates the next step.
    pub(super) fn step(&mut self, step: &Step) -> Result {
        if self.cluster.attachment().is_none() {
            return Ok(());
        }
        let machines = self.planner.machines(step);
        match &step.action {
            Action::Fault(fault) => self.fault(fault, &machines),
            Action::Run(procedure) => {
                self.require_logins("`run`", &machines)?;
                procedure.on.iter().try_for_each(|on| self.selector(on))
            }
            Action::Expect { .. } | Action::Hold { .. } => {
                step.check().map_or(Ok(()), |check| self.check(check))
            }
        }
    }

    pub(super) fn invariant(&self, always: &DeclaredInvariant) -> Result {
        let invariant = &always.invariant;
        let what = format!("the invariant on line {}", always.line);
        let clients = invariant.required_clients();
        // Through a forwarded port, every database server reports a loopback address as its own.
        let needs_address = matches!(invariant, Invariant::OnePrimary(_));
        let clients = clients.filter(|client| needs_address || !can_use_api(client));
        self.require_logins(what, clients.filter_map(ClientId::machine))?;
        invariant.check().map_or(Ok(()), |check| self.check(check))
    }

    fn fault(&self, Fault { action, on, .. }: &Fault, machines: &[MachineName]) -> Result {
        let spec = fault::spec(action);
        let what = format!("`{}`", action.name);
        match spec.without_ssh {
            WithoutSsh::Works => {}
            // These need a provider, so SSH would not help. The check of capabilities says so.
            _ if let Some(Capability::Pause | Capability::Cable) = spec.required_capability => {}
            WithoutSsh::Impossible => self.require_logins(&what, machines)?,
            WithoutSsh::NeedsShutdown => self.require_shutdown(&what, machines)?,
        }
        // A partition asks the machines on its other side for their addresses.
        if let Some(peers) = action.partitioned_from() {
            let all = self.cluster.machines.values();
            let peers = all.filter(|peer| peers.include(&peer.name, peer.role));
            self.require_logins(&what, names(peers))?;
        }
        if spec.services_to_inject.contains(&Service::Etcd) {
            self.require_logins(&what, names(self.cluster.members()))?;
        }
        self.selector(on)
    }

    fn selector(&self, target: &StepTarget) -> Result {
        let StepTarget::Selector { rule, of, .. } = target else {
            return Ok(());
        };
        let what = format!("`{rule}`");
        match (rule, of) {
            (SelectorRule::EtcdLeader | SelectorRule::NotEtcdLeader, _) => self.require_etcd(what),
            (SelectorRule::VipHolder, _) => {
                self.require_logins(what, names(self.cluster.address_candidates()))
            }
            (_, Some(SelectorArgument::Site(_))) => {
                self.require_logins(what, names(self.cluster.nodes()))
            }
            _ => Ok(()),
        }
    }

    fn check(&self, check: &Check) -> Result {
        let spec = check.spec();
        let cluster = self.cluster;
        let what = format!("the check for {check}");
        let clients = spec.required_clients.iter().filter(|it| !can_use_api(it));
        self.require_logins(&what, clients.filter_map(ClientId::machine))?;
        match spec.needs_ssh {
            None => Ok(()),
            Some(OverSsh::Etcd) => self.require_etcd(what),
            Some(OverSsh::Nodes) => self.require_logins(what, names(cluster.nodes())),
            Some(OverSsh::AddressCandidates) => {
                self.require_logins(what, names(cluster.address_candidates()))
            }
            Some(OverSsh::Targets) => match spec.on.and_then(|on| on.candidates(cluster)) {
                Some(machines) => self.require_logins(what, &machines),
                None => self.require_logins(what, cluster.machines.keys()),
            },
        }
    }

    fn require_etcd(&self, what: impl Display) -> Result {
        self.require_logins(&what, names(self.cluster.members()))?;
        if self.cluster.observes_etcd() {
            return Ok(());
        }
        Err(Problem::new(
            format!("{what} needs SSH and a known distribution, to find etcd's members and keys"),
            "list the etcd machines with `ssh`, and set `distribution` in the cluster file",
        ))
    }

    fn require_shutdown(&self, what: &str, machines: &[MachineName]) -> Result {
        let lacks_command = |machine: &&MachineName| {
            let commands = self.cluster.power_commands(machine);
            commands.is_none_or(|commands| commands.shutdown.is_none())
        };
        let Some(names) = self.without_ssh(machines.iter().filter(lacks_command)) else {
            return Ok(());
        };
        Err(Problem::new(
            format!("{what} needs SSH or a `shutdown` command for {names}"),
            "add `shutdown` to `power` in the cluster file, such as `shutdown: virsh shutdown \"$ID\"`",
        ))
    }

    fn require_logins<'b>(
        &self,
        what: impl Display,
        machines: impl IntoIterator<Item = &'b MachineName>,
    ) -> Result {
        let Some(names) = self.without_ssh(machines) else {
            return Ok(());
        };
        Err(Problem::new(
            format!("{what} needs SSH access to {names}"),
            "add `ssh` to these machines in the cluster file, or remove this from the scenario",
        ))
    }

    /// Lists those of `machines` that Quorate cannot log in to. Returns `None` if there are none.
    fn without_ssh<'b>(
        &self,
        machines: impl IntoIterator<Item = &'b MachineName>,
    ) -> Option<String> {
        let machines = Vec::from_iter(machines);
        let lacking = self
            .cluster
            .without_ssh()
            .filter(|it| machines.contains(it));
        let lacking = Vec::from_iter(lacking.cloned());
        (!lacking.is_empty()).then(|| lacking.join(", "))
    }
}

/// Returns true for an application's client, which can connect through the API instead of a node.
fn can_use_api(client: &ClientId) -> bool {
    matches!(client, ClientId::Writer(..) | ClientId::Reader(..))
}

fn names<'a>(machines: impl Iterator<Item = &'a Machine>) -> impl Iterator<Item = &'a MachineName> {
    machines.map(|machine| &machine.name)
}
