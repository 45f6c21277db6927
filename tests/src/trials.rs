//! Builds `libtest-mimic` trials that are skipped when the host lacks a prerequisite.

use std::collections::BTreeSet;

use libtest_mimic::{Arguments, Failed, Trial};
use quorate_providers::machine::finding::HostCheck;
use quorate_providers::machine::host::Host;
use quorate_providers::machine::provider::Provider;
use quorate_providers::machine::providers;
use quorate_remote::process::is_on_path;

use crate::needs::Need;

/// Creates a test that is skipped unless this host meets all of `needs`.
pub fn needing(needs: &[Need], name: &str, test: impl FnOnce() + Send + 'static) -> Trial {
    if !is_selected()
        && let Some(problem) = needs.iter().find_map(|need| need.problem())
    {
        return skipped(name.to_owned(), &problem);
    }
    Trial::test(name, || {
        test();
        Ok(())
    })
}

/// Whether nextest started this process to run a test that it listed as runnable. In that case the
/// host checks, which take seconds, need not be repeated.
pub fn is_selected() -> bool {
    // A skipped test's name starts with the reason in brackets.
    std::env::var("NEXTEST_TEST_NAME").is_ok_and(|name| !name.starts_with('['))
}

/// The value of `QUORATE_PROVIDER`.
pub(crate) fn requested_provider() -> Option<String> {
    std::env::var("QUORATE_PROVIDER")
        .ok()
        .filter(|name| !name.is_empty())
}

/// Returns the reason why a provider does not work on this host, or `None` if it does.
pub async fn problem(provider: &dyn Provider) -> Option<String> {
    if !is_on_path("vagrant") {
        return Some("vagrant is not on the PATH".into());
    }
    let findings = provider.findings(&Host::here(), None).await;
    findings
        .into_iter()
        .find(HostCheck::blocks)
        .map(|finding| finding.found)
}

/// A collection of tests that run once per provider.
pub struct ProviderTests {
    arguments: Arguments,
    /// `QUORATE_PROVIDER`.
    requested: Option<String>,
    trials: Vec<Trial>,
    skip_reasons: BTreeSet<String>,
}

impl ProviderTests {
    /// Reads the command line and `QUORATE_PROVIDER`.
    pub fn from_env() -> Self {
        let mut arguments = Arguments::from_args();
        arguments.test_threads.get_or_insert(1);
        Self {
            arguments,
            requested: requested_provider(),
            trials: Vec::new(),
            skip_reasons: BTreeSet::new(),
        }
    }

    /// Adds a test named `PROVIDER::NAME`. If `problem` is set, the test is skipped, unless
    /// `QUORATE_PROVIDER` requests this provider, in which case it fails.
    pub fn add(
        &mut self,
        provider: &str,
        name: &str,
        problem: Option<&str>,
        test: impl FnOnce() -> Result<(), Failed> + Send + 'static,
    ) {
        let name = format!("{provider}::{name}");
        let reason = match (problem, &self.requested) {
            (_, Some(requested)) if requested != provider => {
                "QUORATE_PROVIDER requests another provider"
            }
            (None, _) => return self.trials.push(Trial::test(name, test)),
            (Some(problem), Some(_)) => {
                return self.trials.push(failing(
                    name,
                    format!("QUORATE_PROVIDER requests {provider}: {problem}"),
                ));
            }
            (Some(problem), None) => problem,
        };
        let reason = format!("{provider}: {reason}");
        self.trials.push(skipped(name, &reason));
        self.skip_reasons.insert(reason);
    }

    /// Runs the tests and exits. Fails if `QUORATE_PROVIDER` is unknown, or if no test can run.
    pub async fn run(mut self) {
        if let Some(unknown) = self
            .requested
            .as_ref()
            .filter(|name| providers::by_name(name).is_err())
        {
            let reason = format!("QUORATE_PROVIDER: unknown provider `{unknown}`");
            self.trials
                .push(failing(format!("provider {unknown}"), reason));
        } else if self.trials.iter().all(Trial::has_ignored_flag) {
            let reasons = Vec::from_iter(self.skip_reasons).join("\n  ");
            let reason = format!("no test can run on this host:\n  {reasons}");
            self.trials
                .push(failing("at least one test can run".to_owned(), reason));
        }
        // Some tests start their own runtime, which must not happen on a worker thread of this one.
        tokio::task::spawn_blocking(move || {
            libtest_mimic::run(&self.arguments, self.trials).exit()
        })
        .await
        .unwrap();
    }
}

fn failing(name: String, reason: String) -> Trial {
    Trial::test(name, move || Err(reason.into()))
}

/// Creates an ignored test, which fails with `reason` if it is run anyway.
fn skipped(name: String, reason: &str) -> Trial {
    let summary = reason.lines().next().unwrap_or_default();
    failing(name, reason.to_owned())
        .with_kind(summary)
        .with_ignored_flag(true)
}
