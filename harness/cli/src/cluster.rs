//! The options that say which cluster to build.

use std::error::Error;
use std::path::{Path, PathBuf};

use clap::{CommandFactory, FromArgMatches, Parser};
use ipnet::Ipv4Net;
use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::Scenario;
use quorate_model::problem::Problem;
use quorate_runner::cluster::persistent::PersistentCluster;
use quorate_runner::{Ending, Options};
use quorate_syntax::overrides::Override;

use crate::print_problems;
use crate::software::SoftwareArgs;

pub(super) const CLUSTER: &str = "Cluster";

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct BuildArgs {
    /// Create the machines with this provider: docker, libvirt or virtualbox
    ///
    /// Default: the first one that works on this host.
    #[arg(long, env = "QUORATE_PROVIDER", value_name = "NAME", value_parser = crate::provider, help_heading = CLUSTER)]
    pub(super) provider: Option<String>,
    /// Use this network for the machines, such as 172.27.12.0/24
    ///
    /// It replaces the network in the topology and must have the same size.
    #[arg(long, env = "QUORATE_NETWORK", value_name = "CIDR", value_parser = crate::network, help_heading = CLUSTER)]
    network: Option<Ipv4Net>,
    /// Start virtual machines from this Vagrant box, instead of building one
    #[arg(long = "box", env = "QUORATE_BOX", value_name = "BOX", help_heading = CLUSTER, hide_short_help = true)]
    vm_box: Option<String>,

    #[command(flatten, next_help_heading = "Software")]
    pub(super) software: SoftwareArgs,
}

impl BuildArgs {
    pub(super) fn load_options(&self) -> LoadOptions {
        self.software.load_options(self.network)
    }

    /// The options that influence how a cluster is built, to repeat a run.
    pub(super) fn written(&self, load: &LoadOptions) -> Result<Vec<String>, Problem> {
        let options = [
            (
                "--topology",
                load.topology.as_ref().map(|it| it.display().to_string()),
            ),
            ("--provider", self.provider.clone()),
            ("--network", self.network.map(|network| network.to_string())),
            (
                "--from",
                load.upgraded_from.as_ref().map(ToString::to_string),
            ),
            ("--box", self.vm_box.clone()),
        ];
        let overrides = load
            .overrides
            .iter()
            .map(|it| ("--set", Some(it.to_string())));
        let options = options
            .into_iter()
            .chain(overrides)
            .chain(self.software.written()?);
        Ok(options
            .filter_map(|(name, value)| Some([name.to_owned(), value?]))
            .flatten()
            .collect())
    }

    /// The options of a run. `ending` is what happens to a cluster that Quorate builds.
    pub(super) fn options(&self, load: &LoadOptions, ending: Ending) -> Result<Options, Problem> {
        Ok(Options {
            provider: self.provider.clone(),
            vm_box: self.vm_box.clone(),
            sources: self.software.sources()?,
            ending: if load.cluster.is_some() {
                Ending::Restore
            } else {
                ending
            },
            as_written: self.written(load)?,
            drivers: quorate_databases::DRIVERS,
            ..Options::default()
        })
    }
}

// The cluster of `quorate up` and `quorate console`.
#[derive(Debug, Parser)]
#[group(skip)]
pub(super) struct Subject {
    /// A topology, or a scenario with a workload: a name or a file
    ///
    /// Default: that of the cluster that is up, or else stacked-3.
    #[arg(value_name = "TOPOLOGY_OR_SCENARIO")]
    file: Option<PathBuf>,
    /// Change a value of the topology, such as load-balancer.check=readyz
    #[arg(long, value_name = "KEY=VALUE", help_heading = CLUSTER)]
    set: Vec<Override>,
    #[command(flatten)]
    build: BuildArgs,
}

impl Subject {
    /// Reads its files, for the command with this name. `cluster` is the file of the user's own.
    pub(super) fn load(
        self,
        command: &str,
        cluster: Option<PathBuf>,
        ending: Ending,
    ) -> Result<(Scenario, Options), Box<dyn Error>> {
        let default = if cluster.is_some() {
            "single"
        } else {
            "stacked-3"
        };
        let subject = if cluster.is_some() {
            self
        } else {
            self.or_persistent_defaults()?
        };
        let load = LoadOptions {
            cluster,
            ..subject.load_options()
        };
        let file = subject.file.as_deref().unwrap_or(Path::new(default));
        let loaded = quorate_console::load(file, &load)?;
        print_problems(&loaded.warnings);
        let mut options = subject.build.options(&load, ending)?;
        // A later command may run in another directory.
        let file = if file.is_file() {
            &std::path::absolute(file)?
        } else {
            file
        };
        options
            .as_written
            .splice(..0, [command.to_owned(), file.display().to_string()]);
        options.uses_persistent = true;
        Ok((loaded.scenario, options))
    }

    fn load_options(&self) -> LoadOptions {
        LoadOptions {
            overrides: self.set.clone(),
            ..self.build.load_options()
        }
    }

    /// Without a file, these options come after those of the latest `quorate up`.
    fn or_persistent_defaults(self) -> Result<Self, Box<dyn Error>> {
        let record = PersistentCluster::find()?.and_then(|it| it.record());
        let (None, Some(record)) = (&self.file, record) else {
            return Ok(self);
        };
        let words = record
            .command
            .into_iter()
            .chain(self.build.written(&self.load_options())?);
        let matches = Self::command()
            .args_override_self(true)
            .try_get_matches_from(words)?;
        Ok(Self::from_arg_matches(&matches)?)
    }
}
