//! Selects the scenarios of `quorate run --suite`.

use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_builder::topology::LoadOptions;
use quorate_engine::plan;
use quorate_engine::scenario::ShippedScenario;
use quorate_providers::artifact::{self, Sources};
use quorate_runner::support::unsupported;
use tokio_util::sync::CancellationToken;

use crate::say;

/// The scenarios of the suite that can run on a cluster, and those that cannot.
#[derive(Debug, Default)]
pub struct Suite {
    /// The files of the scenarios to run.
    pub files: Vec<PathBuf>,
    /// `NAME: REASON` for each skipped scenario.
    pub skipped: Vec<String>,
    /// The names of the scenarios that are skipped because a download failed.
    pub failed_downloads: Vec<&'static str>,
}

/// Why a scenario is skipped.
enum Skip {
    /// It does not apply to the user's cluster or options, for this reason.
    DoesNotFit(String),
    /// It applies, but this software could not be downloaded.
    DownloadFailed(&'static str),
}

impl Suite {
    /// Selects the scenarios that fit `options`, and prints why the others are skipped. With
    /// `sources`, this also downloads optional software to find out whether it is available.
    ///
    /// # Errors
    /// If a source that the user named lacks the software, or an existing cluster is unreachable.
    pub async fn select(
        options: &LoadOptions,
        sources: Option<&Sources>,
    ) -> Result<Self, Box<dyn Error>> {
        let all = || ShippedScenario::all().filter(|scenario| scenario.in_suite);
        let mut suite = Self::default();
        for first in all() {
            for scenario in [first].into_iter().chain(first.stand_in()) {
                let reason = match obstacle(&scenario.path(), options, sources).await? {
                    None => {
                        suite.files.push(scenario.path());
                        break;
                    }
                    Some(Skip::DoesNotFit(reason)) => reason,
                    Some(Skip::DownloadFailed(software)) => {
                        suite.failed_downloads.push(scenario.name);
                        format!("{software} cannot be downloaded")
                    }
                };
                say(&format!("skipped {}: {reason}", scenario.name));
                suite.skipped.push(format!("{}: {reason}", scenario.name));
            }
        }
        // If none fits, all of them report why.
        if suite.files.is_empty() {
            suite.files.extend(all().map(ShippedScenario::path));
        }
        Ok(suite)
    }
}

/// Why a scenario cannot run on this host, or on the user's cluster or topology.
async fn obstacle(
    file: &Path,
    options: &LoadOptions,
    sources: Option<&Sources>,
) -> Result<Option<Skip>, Box<dyn Error>> {
    let is_users = options.cluster.is_some() || options.topology.is_some();
    let mut overrides = options.overrides.iter();
    let has_own_plugin = overrides.any(|change| change.key == "kubernetes.network-plugin");
    let shipped = plan::load(file, &LoadOptions::default())?.scenario;
    let calico = shipped
        .cluster
        .network_plugin
        .and_then(|plugin| plugin.into_calico());
    match (calico, sources) {
        (Some(_), _) if is_users || has_own_plugin => {
            let reason = "it is about a cluster of its own, with Calico";
            return Ok(Some(Skip::DoesNotFit(reason.to_owned())));
        }
        (Some(calico), Some(sources)) => {
            say(&format!("getting Calico {}", calico.version));
            let is_there = artifact::try_to_get_calico(&calico, sources).await?;
            return Ok((!is_there).then_some(Skip::DownloadFailed("Calico")));
        }
        _ if !is_users => return Ok(None),
        _ => {}
    }
    let problems = match plan::load(file, options) {
        Ok(loaded) => unsupported(&loaded.scenario, None, &CancellationToken::new())
            .await
            .map_err(|error| error.to_string())?,
        Err(problems) => problems,
    };
    Ok(problems.first_error().map(Skip::DoesNotFit))
}
