//! Builds Vagrant boxes before the first scenario starts.
//!
//! Building a box is the only part of a run on virtual machines that needs root. Doing it first
//! means that sudo prompts at most once, and that an unattended run fails immediately instead of
//! in the middle of a suite.

use std::error::Error;
use std::io::IsTerminal;
use std::pin::pin;

use quorate_batch::RunSpec;
use quorate_model::problem::Problem;
use quorate_model::record::Recorder;
use quorate_providers::artifact::{self, ArtifactError, ImageFormat, NodeImage, SoftwareRequest};
use quorate_providers::machine::host::Host;
use quorate_providers::machine::providers;
use quorate_providers::root::SudoSession;
use quorate_remote::process::Signals;
use quorate_reports::report::terminal::{Mode, Terminal};
use quorate_runner::cluster::software;
use tokio_util::sync::CancellationToken;

/// Options that `quorate run` and `quorate setup fetch` share, apart from `--provider`.
const FETCH_OPTIONS: [&str; 5] = [
    "--topology",
    "--box",
    "--from",
    "--kubernetes-version",
    "--source",
];

/// Builds every missing box that the runs need. Does nothing unless they create virtual machines.
///
/// `selection` holds the arguments that select the same scenarios in `quorate setup fetch`. If a
/// box is missing and root is not available, the error contains that command.
pub(super) async fn build_all(
    runs: &[&RunSpec],
    selection: &[String],
    mode: Mode,
) -> Result<(), Box<dyn Error>> {
    let mut requests = Vec::new();
    let mut first_run = None;
    for RunSpec { scenario, options } in runs.iter().copied() {
        if let Some(request) = software::request_for_new_cluster(scenario, options)
            && !requests.contains(&request)
        {
            requests.push(request);
            first_run.get_or_insert((scenario, options));
        }
    }
    let Some((scenario, options)) = first_run else {
        return Ok(());
    };
    let requested = options.provider.as_deref();
    // If no provider works, the first run reports why.
    let Some(provider) =
        providers::usable_hypervisor(&Host::here(), requested, &scenario.cluster).await
    else {
        return Ok(());
    };
    let mut builder = Builder::new(provider.image_format(options.vm_box.is_some()), mode)?;
    for request in &requests {
        match builder.get(request).await {
            // A failed download only affects the runs that need it, and those report the error.
            Ok(_) | Err(ArtifactError::Unavailable(_) | ArtifactError::Temporary(_)) => {}
            Err(ArtifactError::NeedsRoot(reason)) => {
                let fetch = fetch_command(provider.name(), &options.as_written, selection);
                return Err(Problem::new(
                    format!("a Vagrant box is missing, and building it needs root ({reason})"),
                    format!("run `{fetch}` (or this command) once in a terminal, as the same user"),
                )
                .into());
            }
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Returns the `quorate setup fetch` command that builds a run's boxes. `options` is a flat list of
/// flags and their values.
fn fetch_command(provider: &str, options: &[String], selection: &[String]) -> String {
    let shared = options
        .chunks(2)
        .filter(|option| FETCH_OPTIONS.contains(&option[0].as_str()))
        .flatten();
    let arguments = shared.chain(selection).map(String::as_str);
    let words = ["quorate", "setup", "fetch", "--provider", provider];
    shlex::try_join(words.into_iter().chain(arguments)).unwrap_or_else(|_| words.join(" "))
}

/// Downloads and builds boxes or node images. Shows progress, and asks for the sudo password at
/// most once.
pub(super) struct Builder {
    format: ImageFormat,
    mode: Mode,
    signals: Signals,
    sudo: Option<SudoSession>,
}

impl Builder {
    /// Fails if signal handlers cannot be installed.
    pub(super) fn new(format: ImageFormat, mode: Mode) -> std::io::Result<Self> {
        Ok(Self {
            format,
            mode,
            signals: Signals::listen()?,
            sudo: None,
        })
    }

    /// Returns the image for a request, from the cache if possible.
    pub(super) async fn get(
        &mut self,
        request: &SoftwareRequest,
    ) -> Result<NodeImage, ArtifactError> {
        // A box is identified by the checksums of its software, so only the downloads show whether
        // it is missing. The first build is the exception, and can prompt right away.
        if self.sudo.is_none() && self.format.needs_first_build() {
            self.acquire_root().await?;
        }
        match self.try_get(request).await {
            Err(ArtifactError::NeedsRoot(_)) if self.sudo.is_none() => {
                self.acquire_root().await?;
                self.try_get(request).await
            }
            result => result,
        }
    }

    async fn try_get(&mut self, request: &SoftwareRequest) -> Result<NodeImage, ArtifactError> {
        let format = self.format;
        self.with_progress(async |recorder, cancel| {
            artifact::node_image(format, request, recorder, cancel).await
        })
        .await
    }

    async fn acquire_root(&mut self) -> Result<(), ArtifactError> {
        let session = match artifact::check_root(&CancellationToken::new()).await {
            Ok(()) => SudoSession::keep_alive(),
            Err(ArtifactError::NeedsRoot(_)) if std::io::stdin().is_terminal() => {
                SudoSession::authenticate("build the node image")
                    .map_err(|problem| ArtifactError::Failed(problem.into()))?
            }
            Err(error) => return Err(error),
        };
        self.sudo = Some(session);
        Ok(())
    }

    /// Runs `work`, shows its events on the terminal, and cancels it at the first signal.
    pub(super) async fn with_progress<T>(
        &mut self,
        work: impl AsyncFnOnce(&Recorder, &CancellationToken) -> Result<T, ArtifactError>,
    ) -> Result<T, ArtifactError> {
        let recorder = Recorder::unwritten();
        let terminal = Terminal::new(self.mode).follow(&recorder);
        let cancel = CancellationToken::new();
        let result = {
            let mut work = pin!(work(&recorder, &cancel));
            tokio::select! {
                result = &mut work => result,
                () = self.signals.next() => {
                    cancel.cancel();
                    // Wait for the work to stop its processes.
                    let _ = work.await;
                    Err(ArtifactError::Cancelled)
                }
            }
        };
        drop(recorder);
        if let Err(error) = terminal.await {
            tracing::warn!(%error, "the progress display exited early");
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn fetch_command_is_valid_and_keeps_software_options() {
        let options = "--topology my.yaml --provider virtualbox --network 10.0.0.0/24 --from 1.33 \
                       --box debian/13 --kubernetes-version 1.34 --source etcd";
        let options: Vec<String> = options.split(' ').map(str::to_owned).collect();
        let command = fetch_command("virtualbox", &options, &["--suite".to_owned()]);
        assert_eq!(
            command,
            "quorate setup fetch --provider virtualbox --topology my.yaml --from 1.33 \
             --box debian/13 --kubernetes-version 1.34 --source etcd --suite"
        );
        crate::Cli::try_parse_from(command.split(' ')).unwrap();
    }
}
