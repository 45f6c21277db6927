//! `quorate setup`: installs what this host lacks.

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use quorate_builder::topology::LoadOptions;
use quorate_engine::scenario;
use quorate_model::output;
use quorate_model::problem::Problem;
use quorate_providers::machine::approval::Approval;
use quorate_providers::machine::doctor::examine;
use quorate_providers::machine::host::Host;
use quorate_providers::machine::setup;
use quorate_providers::machine::setup::{Plan, SetupProvider, User};
use quorate_remote::process::Command;

use crate::{Exit, fetch, generate};

/// Install what this host needs to build clusters
///
/// Lists what is missing and what runs will change on this host, and asks for your approval. Then
/// installs the packages with `sudo` and starts Docker. On systems other
/// than Debian and Ubuntu, it only lists the packages. You do not need this to test a cluster that
/// you already have.
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_long_help = "\
Exit codes:
  0  this host is ready
  1  everything is installed, but `quorate doctor` finds a problem
  2  something could not be installed, or you did not agree"
)]
pub(crate) struct Args {
    /// Do not ask
    #[arg(long, short)]
    yes: bool,
    /// Prepare for this provider: docker, libvirt or virtualbox
    ///
    /// For virtualbox, this installs all but VirtualBox itself, and says where to get that.
    #[arg(long, env = "QUORATE_PROVIDER", value_name = "NAME", default_value = "docker", value_parser = provider)]
    provider: SetupProvider,
    /// Stop the Docker daemon if this command has started it, and install nothing
    #[arg(long)]
    stop: bool,
    #[command(subcommand)]
    extra: Option<Extra>,
}

/// What a host can have in addition to what it needs.
#[derive(Debug, clap::Subcommand)]
enum Extra {
    Fetch(Box<fetch::Args>),
    #[command(flatten)]
    Generate(generate::Output),
}

/// Reads `--provider`.
fn provider(name: &str) -> Result<SetupProvider, &'static str> {
    let mut providers = [
        SetupProvider::Docker,
        SetupProvider::Libvirt,
        SetupProvider::VirtualBox,
    ]
    .into_iter();
    providers
        .find(|provider| provider.name() == name)
        .ok_or("write docker, libvirt or virtualbox")
}

pub(crate) fn run(args: Args) -> Exit {
    match args.extra {
        Some(Extra::Fetch(args)) => crate::block_on(fetch::run(*args)),
        Some(Extra::Generate(output)) => generate::run(&output),
        None => crate::block_on(install(args)),
    }
}

async fn install(args: Args) -> Exit {
    if args.stop {
        return crate::print_text(if setup::stop_docker()? {
            "stopped the Docker daemon\n"
        } else {
            "nothing to stop: `quorate setup` has not started a Docker daemon\n"
        });
    }
    let plan = Plan::new(&Host::here(), args.provider, User::current().as_ref()).await?;
    let approval = Approval::of_user();
    let run_changes = approval.pending(args.provider.name());
    if !plan.is_empty() {
        write!(output::stderr(), "This will change your system:\n{plan}")?;
    }
    if let Some(changes) = &run_changes {
        write!(output::stderr(), "{changes}")?;
    }
    if !args.yes && (!plan.is_empty() || run_changes.is_some()) {
        prompt()?;
    }
    if run_changes.is_some() {
        approval.grant()?;
    }
    if plan.is_empty() {
        return confirm(args.provider).await;
    }
    plan.carry_out().await?;
    // A new process, because only that can have a group that the user has just joined.
    let doctor = Command::new(std::env::current_exe()?);
    let doctor = doctor.args(["doctor", "--provider", args.provider.name()]);
    Err(doctor.exec().into())
}

/// Says whether a host that has everything can run a scenario.
async fn confirm(provider: SetupProvider) -> Exit {
    let cluster = scenario::load_topology(None, &LoadOptions::default())?;
    let examination = examine(&Host::here(), Some(provider.name()), &cluster).await?;
    if examination.takes.is_some() {
        return crate::print_text("this host is ready\n");
    }
    crate::print_text(&examination.to_string())?;
    Ok(ExitCode::from(1))
}

/// Fails unless the user agrees.
fn prompt() -> Result<(), Box<dyn std::error::Error>> {
    let refusal = |why| Problem::new(why, "run `quorate setup --yes` to allow the changes");
    if !std::io::stdin().is_terminal() {
        return Err(refusal("nothing was changed: there is no terminal to ask you").into());
    }
    write!(output::stderr(), "Continue? [y/N] ")?;
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    if answer.starts_with(['y', 'Y']) {
        Ok(())
    } else {
        Err("nothing was changed".into())
    }
}
