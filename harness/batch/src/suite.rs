//! Selects the scenarios of `quorate run --suite`.

use std::error::Error;
use std::path::{Path, PathBuf};

use quorate_builder::topology::LoadOptions;
use quorate_engine::plan;
use quorate_engine::scenario::ShippedScenario;
use quorate_model::NetworkPlugin;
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
}

impl Suite {
    /// Selects the scenarios that fit `options`, and prints why the others are skipped. The result
    /// does not depend on this host, so all parts of a partitioned suite agree on it.
    ///
    /// # Errors
    /// If an existing cluster is unreachable.
    pub async fn select(options: &LoadOptions) -> Result<Self, Box<dyn Error>> {
        let all = || ShippedScenario::all().filter(|scenario| scenario.in_suite);
        let mut suite = Self::default();
        for first in all() {
            for scenario in [first].into_iter().chain(first.stand_in()) {
                let Some(reason) = skip_reason(&scenario.path(), options).await? else {
                    suite.files.push(scenario.path());
                    break;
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

/// Why a scenario does not fit the user's cluster, topology or network plugin.
async fn skip_reason(file: &Path, options: &LoadOptions) -> Result<Option<String>, Box<dyn Error>> {
    let is_users = options.cluster.is_some() || options.topology.is_some();
    let mut overrides = options.overrides.iter();
    if is_users || overrides.any(|change| change.key == "kubernetes.network-plugin") {
        let shipped = plan::load(file, &LoadOptions::default())?.scenario.cluster;
        if matches!(shipped.network_plugin, Some(NetworkPlugin::Calico(_))) {
            return Ok(Some(
                "it is about a cluster of its own, with Calico".to_owned(),
            ));
        }
    }
    if !is_users {
        return Ok(None);
    }
    let problems = match plan::load(file, options) {
        Ok(loaded) => unsupported(&loaded.scenario, None, &CancellationToken::new())
            .await
            .map_err(|error| error.to_string())?,
        Err(problems) => problems,
    };
    Ok(problems.first_error())
}
