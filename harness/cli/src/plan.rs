//! `quorate plan`: shows what a run would do.

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use ipnet::Ipv4Net;
use quorate_cluster::topology::LoadOptions;
use quorate_engine::plan::outline::Outline;
use quorate_machines::machine::host::Host;
use quorate_machines::machine::{network, providers};
use quorate_model::event::Verdict;
use quorate_model::output;
use quorate_runner::support::unsupported;
use tokio_util::sync::CancellationToken;

use crate::Exit;
use crate::run::load;

/// Show what a run would do
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Name from `quorate scenarios`, or file
    #[arg(value_name = "SCENARIO")]
    scenario: PathBuf,
    /// Plan for your own cluster, described in this file (see `quorate attach`)
    #[arg(long, value_name = "FILE")]
    cluster: Option<PathBuf>,
    /// Use this network for the machines, such as 172.27.12.0/24
    #[arg(long, value_name = "CIDR", value_parser = crate::network)]
    network: Option<Ipv4Net>,
    /// Also check whether this provider supports every step: docker, libvirt or virtualbox
    #[arg(long, env = "QUORATE_PROVIDER", value_name = "NAME", value_parser = crate::provider)]
    provider: Option<String>,
    /// Print JSON, which `quorate schema plan` describes
    #[arg(long)]
    json: bool,
}

pub(crate) async fn run(args: Args) -> Exit {
    let options = LoadOptions {
        network: args.network,
        cluster: args.cluster,
        ..LoadOptions::default()
    };
    let Some(mut scenario) = load(&args.scenario, &options) else {
        return Ok(ExitCode::from(Verdict::Broken.exit_code()));
    };
    let machines = providers::by_name(args.provider.as_deref().unwrap_or("docker"))?;
    let is_chosen = args.provider.is_some() || scenario.topology.attachment().is_some();
    match unsupported(
        &scenario,
        Some(machines.as_ref()),
        &CancellationToken::new(),
    )
    .await
    {
        Ok(problems) if !problems.has_errors() => crate::print_problems(&problems),
        Ok(problems) if is_chosen => return Err(problems.into()),
        // The run may use another provider.
        Ok(_) => {}
        Err(error) if scenario.topology.attachment().is_some() => {
            let _ = writeln!(
                output::stderr(),
                "warning: this plan is not checked against the machines: {error}"
            );
        }
        Err(error) => return Err(error.to_string().into()),
    }
    // Show the addresses that a run would use now.
    drop(network::reserve(&Host::here(), machines.as_ref(), &mut scenario.topology).await);
    let mut outline = Outline::of(&scenario);
    if scenario.topology.attachment().is_some() {
        outline.creates = quorate_runner::run::changes(&scenario)
            .await
            .map_err(|error| error.to_string())?;
    }
    crate::print(&outline, args.json)
}
