//! What the steps of a scenario can refer to.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use quorate_model::source::Place;
use quorate_model::text::quoted;
use quorate_model::{
    App, MachineName, Manifest, Role, Roles, Service, Target, Workload, WorkloadPart,
};

use crate::{Problems, did_you_mean, listed};

/// What steps can refer to. Parts of the topology that could not be read are missing; errors about
/// them were reported already.
#[derive(Debug, Clone, Default)]
pub struct Scope {
    /// The machines with their roles.
    pub machines: IndexMap<MachineName, Option<Role>>,
    /// The labels of their nodes, each as `KEY=VALUE`.
    pub labels: BTreeMap<MachineName, Vec<String>>,
    /// Whether there are no other machines.
    pub complete: bool,
    /// Whether somebody else built the cluster.
    pub is_existing_cluster: bool,
    /// Whether each worker has its own balancer.
    pub balancers_on_workers: bool,
    /// HAProxy or nginx, if Quorate builds the cluster.
    pub balancer: Option<Service>,
    /// The workloads of the topology and the scenario together.
    pub workload: Option<Workload>,
    /// Whether the scenario runs commands, which can create more than the workload.
    pub runs: bool,
    /// The clients of each application, by its name.
    pub clients: BTreeMap<String, Vec<App>>,
    /// The names that steps give to choices with `as`.
    pub selections: Vec<(String, Place)>,
    /// The machines of choices that were made already, by their name. `None` is the latest one.
    /// Only Rust tests and the console read steps that late.
    pub chosen: BTreeMap<Option<String>, Vec<MachineName>>,
}

impl Scope {
    /// The number of etcd members, if all roles are known.
    pub fn members(&self) -> Option<usize> {
        self.knows_roles()
            .then(|| self.of(Service::Etcd.roles(self.roles())).len())
    }

    /// Whether all machines and their roles are known.
    pub fn knows_roles(&self) -> bool {
        self.complete && self.machines.values().all(Option::is_some)
    }

    /// Which machines run etcd and the balancers.
    pub fn roles(&self) -> Roles {
        let exists = |role| self.machines.values().any(|known| *known == Some(role));
        Roles::new(exists, self.balancers_on_workers)
    }

    /// The role of a machine, if it is known.
    pub fn role(&self, machine: &MachineName) -> Option<Role> {
        self.machines.get(machine).copied().flatten()
    }

    /// Whether a machine has this name.
    pub fn has_machine(&self, name: &str) -> bool {
        self.machines.keys().any(|machine| machine.as_str() == name)
    }

    /// The machines with one of these roles.
    pub fn of(&self, roles: &[Role]) -> Vec<MachineName> {
        let is_meant = |role: &Option<Role>| role.is_some_and(|role| roles.contains(&role));
        self.machines
            .iter()
            .filter(|(_, role)| is_meant(role))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// The target for an earlier choice with this name, or for the latest one.
    pub(crate) fn selection(&self, name: Option<String>) -> Target {
        match self.chosen.get(&name) {
            Some(machines) => Target::Machines(machines.clone()),
            None => Target::Chosen(name),
        }
    }

    pub(crate) fn has_selection(&self, name: &str) -> bool {
        self.selections.iter().any(|(known, _)| known == name)
    }

    /// Whether the workload has an object of one of these kinds and this name, or may have it: it
    /// is only one of several things outside the `default` namespace.
    pub fn has_object(
        &self,
        kinds: &[&str],
        name: &str,
        place: &Place,
        problems: &mut Problems,
    ) -> bool {
        let is_known =
            |workload: &&Workload| !workload.has_unknown_objects() && !name.contains('/');
        let Some(workload) = self.workload.as_ref().filter(is_known) else {
            return true;
        };
        let known: Vec<String> = kinds.iter().flat_map(|kind| workload.names(kind)).collect();
        if known.iter().any(|known| known == name) {
            return true;
        }
        // The search for a similar name is slow.
        let similar = if problems.is_incomplete() {
            None
        } else {
            did_you_mean(name, known.iter().map(String::as_str))
        };
        let fix = similar.unwrap_or_else(|| {
            format!(
                "set `workload` to a manifest that has it, or write `NAMESPACE/{name}` if it is not in `default`"
            )
        });
        let problem = format!(
            "the workload has no {} {}",
            kinds.join(" or "),
            quoted(name)
        );
        if self.runs {
            problems.warning(place, problem)
        } else {
            problems.error(place, problem)
        }
        .fix(fix);
        self.runs
    }

    /// Whether all manifests of the cluster are known, and none contains all of these words.
    pub fn lacks_in_manifests(&self, words: &[&str]) -> bool {
        let is_known =
            |workload: &&Workload| !self.is_existing_cluster && !workload.has_unknown_objects();
        let has_all = |manifest: &Manifest| {
            let is_separator = |letter: char| !letter.is_alphanumeric() && !"-_./".contains(letter);
            words.iter().all(|word| {
                manifest
                    .text
                    .split(is_separator)
                    .any(|found| found == *word)
            })
        };
        let workload = self.workload.as_ref().filter(is_known);
        workload.is_some_and(|workload| {
            !workload
                .parts
                .iter()
                .filter_map(WorkloadPart::manifest)
                .any(has_all)
        })
    }

    /// Reports a name that is no machine, unless there may be more machines. Never suggests another
    /// target: it could mean more machines. `or_else` names what else can be there.
    pub(crate) fn report_unknown(
        &self,
        name: &str,
        or_else: &str,
        place: &Place,
        problems: &mut Problems,
    ) {
        if self.complete {
            let machines = listed(self.machines.keys().map(MachineName::as_str));
            let problem = format!("unknown machine {}", quoted(name));
            problems
                .error(place, problem)
                .fix(format!("write one of {machines}{or_else}"));
        }
    }
}
