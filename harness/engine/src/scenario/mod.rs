//! Reads scenarios, from a file or from a Rust test. The crate `steps` has the keys of each step,
//! and a [`Resolver`] reads the topology.
//!
//! [`crate::plan`] checks afterwards whether the steps make sense in their order.

mod code;
mod file;
mod shipped;
mod step;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub(crate) use code::place;
pub use code::{DeclaredClients, TestDeclaration, Written};
pub use file::{
    LoadedScenario, SCENARIO, decode_scenario, is_topology, load, load_text, load_topology, schema,
    validate,
};
use quorate_model::event::names::OTHER_LEASES;
use quorate_model::problem::Problem;
use quorate_model::source::Place;
use quorate_model::{App, Cluster, CustomCommands, SelectorRule, Target, Workload, WorkloadPart};
use quorate_observers::client::ClientSpec;
use quorate_observers::probe::ObserverTargets;
use quorate_remote::capability::Capability;
use quorate_steps::check::{Always, Check, Invariant, Requirement};
use quorate_steps::fault::{self, Fault};
use quorate_steps::load::Load;
use quorate_steps::procedure::{Procedure, UpgradeStep};
use quorate_syntax::overrides::Override;
use quorate_syntax::{Node, Resolver, Scope};
pub use shipped::{SCENARIOS, ShippedScenario, read};
pub(crate) use step::next as next_step;

/// A scenario and its cluster.
#[derive(Debug, Clone)]
pub struct Scenario {
    /// Its name in reports and baselines.
    pub name: String,
    /// Its file.
    pub path: PathBuf,
    /// The text of the file.
    pub text: String,
    /// The cluster that it runs on.
    pub cluster: Cluster,
    /// What it installs before the first step, and removes at its end.
    pub workload: Workload,
    /// Who writes to its applications meanwhile.
    pub clients: Vec<ClientSpec>,
    /// What keeps the cluster busy meanwhile.
    pub load: Load,
    /// The invariants, which must hold from the first step to the end.
    pub always: Vec<Always>,
    /// The steps, in order. Never empty. Unless they come from a file, these are only the steps that
    /// the cluster must be built for.
    pub steps: Vec<Step>,
    /// The `run` steps at the end, which run whatever has happened.
    pub finally: Vec<Step>,
    /// Where its steps come from.
    pub steps_from: StepSource,
    /// The file as a tree.
    pub written: Node,
    /// What the command line has changed in its topology.
    pub overrides: Vec<Override>,
    /// The resolver for a copy of the scenario that has these changes written into it.
    pub resolver: Arc<dyn Resolver>,
    /// What steps that arrive later can refer to.
    pub scope: Scope,
}

/// Where the steps of a run come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepSource {
    /// From a scenario file.
    File,
    /// From a scenario file, and from the console if the run fails.
    FileThenConsole,
    /// From a Rust test, while it runs.
    Test,
    /// From the console.
    Console,
    /// There are none. The run only provides a healthy cluster.
    NoSteps,
}

impl StepSource {
    /// Whether a person may type steps.
    pub fn has_console(self) -> bool {
        matches!(self, Self::FileThenConsole | Self::Console)
    }
}

impl Scenario {
    /// The steps that the run is known to take before it begins.
    pub fn planned_steps(&self) -> &[Step] {
        match self.steps_from {
            StepSource::File | StepSource::FileThenConsole => &self.steps,
            StepSource::Test | StepSource::Console | StepSource::NoSteps => &[],
        }
    }

    /// Whether its cluster must be ready for any step.
    pub fn has_unknown_steps(&self) -> bool {
        self.steps_from != StepSource::File
    }

    /// The directory in which its commands run.
    pub fn directory(&self) -> &Path {
        let directory = self.written.place.source.directory();
        // A scenario that ships with Quorate has none.
        if directory.is_dir() {
            directory
        } else {
            Path::new("")
        }
    }

    /// The directory that the paths in its file start from, if the file is somewhere else. That is
    /// true of the schedules of `quorate explore`.
    pub fn external_base_dir(&self) -> Option<PathBuf> {
        let source = &self.written.place.source;
        let directory = Path::new(".").join(source.directory());
        let is_distant = source.path.parent() != Some(source.directory());
        (self.steps_from == StepSource::File && is_distant && directory.is_dir())
            .then_some(directory)
    }

    /// Keeps only what `quorate up` builds: the cluster and its workload.
    #[must_use]
    pub fn into_cluster(mut self) -> Self {
        self.cluster.workload.parts.append(&mut self.workload.parts);
        Self {
            name: "up".to_owned(),
            steps_from: StepSource::NoSteps,
            clients: Vec::new(),
            always: Vec::new(),
            finally: Vec::new(),
            ..self
        }
    }

    /// What it tests, in the words of its author.
    pub fn description(&self) -> Option<&str> {
        self.written
            .get("description")?
            .scalar()
            .filter(|_| !self.planned_steps().is_empty())
    }

    /// The invariants without their positions.
    pub fn invariants(&self) -> Vec<Invariant> {
        self.always
            .iter()
            .map(|always| always.invariant.clone())
            .collect()
    }

    /// Whether it says that a step or an invariant fails because of an open bug.
    pub fn has_known_failure(&self) -> bool {
        self.steps.iter().any(|it| it.known_failure.is_some())
            || self.always.iter().any(|it| it.known_failure.is_some())
    }

    /// All checks, each with its step. Invariants belong to the first one.
    pub fn checks(&self) -> impl Iterator<Item = (&Step, &Check)> {
        let in_steps = self
            .steps
            .iter()
            .filter_map(|step| Some((step, step.check()?)));
        let in_invariants = self
            .always
            .iter()
            .filter_map(|always| Some((&self.steps[0], always.invariant.check()?)));
        in_steps.chain(in_invariants)
    }

    /// The parts of the cluster's workload, followed by its own.
    pub fn workload_parts(&self) -> impl Iterator<Item = &WorkloadPart> {
        let shared = self.cluster.workload.parts.iter();
        shared.chain(&self.workload.parts)
    }

    /// Whether the machines revert all of its faults by themselves if Quorate is gone.
    pub fn faults_end_themselves(&self) -> bool {
        let faults = self.steps.iter().filter_map(Step::fault);
        let mut changes = faults.filter_map(|step| fault::spec(&step.verb).changes);
        changes.all(|it| it.ends_itself)
    }

    /// Fails if it would run on a cluster of the user's that must not be broken.
    pub fn check_disruption_allowed(&self) -> Result<(), Problem> {
        match self.cluster.attachment() {
            Some(attachment) if !attachment.allow_disruption => Err(Problem::new(
                format!(
                    "{} does not allow Quorate to break the cluster",
                    attachment.file.display()
                ),
                "if you can afford to lose it, write `allow-disruption: true` there",
            )),
            _ => Ok(()),
        }
    }

    /// Whether it makes no sense on a cluster without DNS.
    pub fn needs_dns(&self) -> bool {
        let is_name =
            |host: &str| host.parse::<IpAddr>().is_err() && self.cluster.machine_at(host).is_none();
        let is_chosen = |step: &Step| {
            matches!(
                step.fault(),
                Some(Fault {
                    on: Target::Selector {
                        rule: SelectorRule::DnsMaster,
                        ..
                    },
                    ..
                })
            )
        };
        self.checks()
            .any(|(_, check)| check.spec().requires == Some(Requirement::Dns))
            || self.steps.iter().any(is_chosen)
            || self.clients.iter().any(ClientSpec::needs_dns)
            || self
                .apps()
                .iter()
                .any(|app| app.is_in_pod() && !app.address().is_empty() && is_name(&app.host()))
    }

    /// The applications that limits and checks are about, without duplicates.
    pub fn apps(&self) -> BTreeSet<&App> {
        let checked = self.checks().flat_map(|(_, check)| check.spec().apps);
        self.apps_with_thresholds().chain(checked).collect()
    }

    /// The applications that limits are about. Their clients start with the observers.
    pub fn apps_with_thresholds(&self) -> impl Iterator<Item = &App> {
        self.always.iter().flat_map(|it| it.invariant.apps())
    }

    /// How long it can take until a client has given up both the write that is under way and the next.
    pub(crate) fn next_write_timeout(&self) -> Duration {
        2 * self
            .clients
            .iter()
            .map(|it| it.timeout)
            .max()
            .unwrap_or_default()
    }

    /// Whether a step may run a command of the user's, or upgrades Kubernetes.
    pub(crate) fn has_procedure(&self) -> bool {
        self.has_unknown_steps()
            || self
                .steps
                .iter()
                .any(|step| matches!(step.action, Action::Run(_)) || step.custom_fault().is_some())
    }

    /// What the observers must look at.
    pub fn subjects(&self) -> ObserverTargets<'_> {
        ObserverTargets {
            cluster: &self.cluster,
            apps: self.apps_with_thresholds().collect(),
            leases: self.has_unknown_steps()
                || self
                    .checks()
                    .any(|(_, check)| check.spec().watches.contains(&OTHER_LEASES)),
            restarts: self.has_procedure(),
            exits: self
                .always
                .iter()
                .any(|always| matches!(always.invariant, Invariant::NoneCrashed(_))),
            writes: self.load.writes,
        }
    }

    /// Whether a step upgrades Kubernetes.
    pub fn upgrades(&self) -> bool {
        self.steps.iter().any(|step| step.upgrade().is_some())
    }

    /// Whether a step fills the disk of etcd, which then needs its own file system.
    pub fn fills_disk(&self) -> bool {
        let needs_disk =
            |step: &Fault| fault::spec(&step.verb).requires == Some(Capability::SeparateDisk);
        self.steps.iter().filter_map(Step::fault).any(needs_disk)
    }

    /// Whether it has a command or a workload of the user's. Those can claim volumes and scale applications.
    pub fn runs_user_code(&self) -> bool {
        let mut parts = self.workload_parts();
        self.has_procedure() || parts.any(|part| !part.is_shipped())
    }
}

/// One step of a scenario.
#[derive(Debug, Clone)]
pub struct Step {
    /// What it does.
    pub action: Action,
    /// Its position in the file.
    pub place: Place,
    /// The link to the open bug that makes it fail.
    pub known_failure: Option<String>,
}

impl Step {
    /// Its line in the file, from 1.
    pub fn line(&self) -> u32 {
        self.place.line_number()
    }

    /// Its check, if it has one.
    pub fn check(&self) -> Option<&Check> {
        match &self.action {
            Action::Expect { check, .. } => Some(check),
            Action::Hold { check, .. } => check.as_ref(),
            Action::Run(_) | Action::Fault(_) => None,
        }
    }

    /// How it upgrades Kubernetes, if it does.
    pub fn upgrade(&self) -> Option<&UpgradeStep> {
        if let Action::Run(procedure) = &self.action {
            procedure.upgrade.as_deref()
        } else {
            None
        }
    }

    /// The commands of the custom fault that the step injects, if any.
    fn custom_fault(&self) -> Option<&CustomCommands> {
        self.fault()?.verb.commands.as_deref()
    }

    /// The fault that it injects or reverts.
    pub fn fault(&self) -> Option<&Fault> {
        match &self.action {
            Action::Fault(fault) => Some(fault),
            _ => None,
        }
    }
}

/// What a step does.
#[derive(Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "a scenario has few steps")]
pub enum Action {
    /// Waits until a check is true.
    Expect {
        /// What must become true.
        check: Check,
        /// The time limit.
        within: Duration,
    },
    /// Lets time pass.
    Hold {
        /// A check that must stay true.
        check: Option<Check>,
        /// For how long.
        time: Duration,
    },
    /// Runs a command of the user's, or upgrades Kubernetes.
    Run(Procedure),
    /// Injects or reverts a fault.
    Fault(Fault),
}

#[cfg(test)]
mod tests;
