//! Command-line options that select and configure the cluster to build.

use std::error::Error;
use std::path::{Path, PathBuf};

use clap::{CommandFactory, FromArgMatches, Parser};
use ipnet::Ipv4Net;
use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario::{Scenario, load_cluster};
use quorate_model::problem::Problem;
use quorate_runner::cluster::persistent::PersistentCluster;
use quorate_runner::{Ending, Options};
use quorate_syntax::overrides::Override;
use quorate_syntax::{Problems, Scope, cluster_file, finish};

use crate::print_problems;
use crate::software::SoftwareArgs;

pub(super) const CLUSTER: &str = "Cluster";

/// Fails if `--cluster` names a missing or invalid file, which every scenario would otherwise
/// report as its own problem.
pub(super) fn require_valid(cluster: Option<&Path>) -> Result<(), Problems> {
    if let Some(path) = cluster {
        finish(|problems| cluster_file::decode_file(path, &mut Scope::default(), problems))?;
    }
    Ok(())
}

#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct BuildArgs {
    /// Provider that creates the machines: docker, libvirt or virtualbox
    ///
    /// Defaults to the provider that `quorate setup` prepared, or else the first one that works on
    /// this host.
    #[arg(long, env = "QUORATE_PROVIDER", value_name = "NAME", value_parser = crate::provider, help_heading = CLUSTER)]
    pub(super) provider: Option<String>,
    /// Private network for the machines, such as 172.27.12.0/24
    ///
    /// Overrides the topology's network, and must have the same prefix length.
    #[arg(long, env = "QUORATE_NETWORK", value_name = "CIDR", value_parser = crate::network, help_heading = CLUSTER)]
    network: Option<Ipv4Net>,
    /// Boot virtual machines from this Vagrant box instead of building one
    #[arg(long = "box", env = "QUORATE_BOX", value_name = "BOX", help_heading = CLUSTER, hide_short_help = true)]
    vm_box: Option<String>,

    #[command(flatten, next_help_heading = "Software")]
    pub(super) software: SoftwareArgs,
}

impl BuildArgs {
    pub(super) fn load_options(&self) -> LoadOptions {
        self.software.load_options(self.network)
    }

    /// Returns the flags and values that reproduce this cluster, for use in a rerun command.
    pub(super) fn written(&self, load: &LoadOptions) -> Result<Vec<String>, Problem> {
        let options = [
            (
                "--topology",
                load.topology
                    .as_ref()
                    .map(|path| path.display().to_string()),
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
            .map(|setting| ("--set", Some(setting.to_string())));
        let options = options
            .into_iter()
            .chain(overrides)
            .chain(self.software.written(load)?);
        Ok(options
            .filter_map(|(name, value)| Some([name.to_owned(), value?]))
            .flatten()
            .collect())
    }

    /// Returns the runner's options. `ending` applies only to clusters that Quorate builds; an
    /// existing cluster is always restored.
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

// The arguments of `quorate up`. Not a doc comment, because clap would
// treat that as help text.
#[derive(Debug, Parser)]
#[group(skip)]
pub(super) struct ClusterArgs {
    /// Topology or scenario, by name or path. For a scenario, uses its topology and workload
    ///
    /// Defaults to the configuration of the persistent cluster if there is one, otherwise to
    /// stacked-3.
    #[arg(value_name = "TOPOLOGY_OR_SCENARIO")]
    file: Option<PathBuf>,
    /// Override a topology value, such as load-balancer.check=readyz
    #[arg(long, value_name = "KEY=VALUE", help_heading = CLUSTER)]
    set: Vec<Override>,
    #[command(flatten)]
    build: BuildArgs,
}

impl ClusterArgs {
    /// Loads the selected topology or scenario.
    pub(super) fn load(self) -> Result<(Scenario, Options), Box<dyn Error>> {
        let args = self.or_persistent_defaults()?;
        let load = args.load_options();
        let file = args.file.as_deref().unwrap_or(Path::new("stacked-3"));
        let loaded = load_cluster(file, &load)?;
        print_problems(&loaded.warnings);
        let mut options = args.build.options(&load, Ending::Persist)?;
        // Record an absolute path, because later commands may run in a different directory.
        let file = if file.is_file() {
            &std::path::absolute(file)?
        } else {
            file
        };
        options
            .as_written
            .splice(..0, ["up".to_owned(), file.display().to_string()]);
        options.uses_persistent = true;
        Ok((loaded.scenario, options))
    }

    fn load_options(&self) -> LoadOptions {
        LoadOptions {
            overrides: self.set.clone(),
            ..self.build.load_options()
        }
    }

    /// If no file was given, starts from the arguments that created the persistent cluster, and
    /// applies these arguments on top.
    fn or_persistent_defaults(self) -> Result<Self, Box<dyn Error>> {
        let record = PersistentCluster::find_record()?;
        let (None, Some(record)) = (&self.file, record) else {
            return Ok(self);
        };
        let arguments = record
            .command
            .into_iter()
            .chain(self.build.written(&self.load_options())?);
        let matches = Self::command()
            .args_override_self(true)
            .try_get_matches_from(arguments)?;
        Ok(Self::from_arg_matches(&matches)?)
    }
}

/// Returns the file or name with which `quorate up` built the persistent cluster, if that is a topology.
pub(crate) fn persistent_topology() -> Option<PathBuf> {
    let record = PersistentCluster::find().ok()??.record_or_warn()?;
    record.command.get(1).map(PathBuf::from)
}
