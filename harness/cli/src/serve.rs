//! `quorate serve`: lets the machines that a run has kept pull images and get volumes.

use std::process::ExitCode;
use std::time::Duration;

use quorate_machines::process::Signals;
use quorate_model::event::EventKind;
use quorate_model::problem::Problem;
use quorate_model::record::Recorder;
use quorate_runner::run::images;
use quorate_runner::run::store::{Folder, Owner};
use quorate_runner::run::volumes::Volumes;

use crate::{Exit, print_text};

/// How often to check whether the machines were removed.
const INTERVAL: Duration = Duration::from_secs(2);

/// Let the machines that a run has kept pull images and get volumes
///
/// Machines get all images and volumes from Quorate, so only while a run or this command is in
/// progress. It ends with Ctrl-C, or when the machines are removed.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Use this run instead of the newest one that has kept its machines
    #[arg(value_name = "RUN")]
    run: Option<String>,
}

pub(crate) async fn run(args: Args) -> Exit {
    let mut folders = Folder::all()?.into_iter().rev();
    let is_meant = |folder: &Folder| args.run.as_ref().is_none_or(|run| run == folder.run());
    let is_kept = |folder: &Folder| folder.owner().is_ok_and(|owner| owner == Owner::Kept);
    let folder = folders
        .find(|folder| is_meant(folder) && is_kept(folder))
        .ok_or_else(|| {
            Problem::new(
                "there are no kept machines to serve",
                "`quorate run --keep SCENARIO` keeps those of a run; `quorate runs --machines` lists them",
            )
        })?;
    let mut signals = Signals::listen()?;
    let recorder = Recorder::unwritten();
    let mut events = recorder.follow();
    let registry = images::serve_kept(&folder, &recorder)?;
    let volumes = Volumes::of_kept(&folder);
    let mut provided = Box::pin(volumes.provide());
    let run = folder.run();
    print_text(&format!(
        "the machines of run {run} can pull images until you press Ctrl-C\n"
    ))?;
    while !matches!(folder.owner(), Ok(Owner::Nothing) | Err(_)) {
        tokio::select! {
            () = signals.next() => break,
            never = &mut provided => match never {},
            () = tokio::time::sleep(INTERVAL) => {}
            Some(event) = events.recv() => if let EventKind::Notice { message } = event.what {
                print_text(&format!("{message}\n"))?;
            },
        }
    }
    registry.stop().await;
    Ok(ExitCode::SUCCESS)
}
