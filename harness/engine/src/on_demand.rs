//! On-demand tests: probes that are too expensive to run continuously, such as starting a pod for
//! `cluster: working`. A test repeats only while a check needs its result.

use std::convert::Infallible;
use std::time::Duration;

use futures::future::join_all;
use quorate_model::event::{EventKind, Test};
use quorate_steps::check::Check;
use tokio_util::sync::CancellationToken;

use crate::Engine;

/// The delay between repetitions of a test.
const TEST_INTERVAL: Duration = Duration::from_secs(1);

impl Engine<'_> {
    /// Awaits `work` while repeating the on-demand tests of `checks`.
    pub(super) async fn with_on_demand_tests<T>(
        &self,
        checks: &[&Check],
        work: impl Future<Output = T>,
    ) -> T {
        let cancel = self.cancel.child_token();
        let _cancels_when_dropped = cancel.clone().drop_guard();
        let tested = checks
            .iter()
            .filter_map(|check| Some((check, check.spec().test?)));
        let tests = async {
            join_all(tested.map(|(check, id)| self.keep_testing(check, id, &cancel))).await;
            std::future::pending().await
        };
        // Poll `work` first: its trackers ignore tests that began before they were created.
        tokio::select! {
            biased;
            done = work => done,
            never = tests => never,
        }
    }

    async fn keep_testing(
        &self,
        check: &Check,
        id: String,
        cancel: &CancellationToken,
    ) -> Infallible {
        loop {
            let began = self.recorder.now();
            let history = self.monitor.history().clone();
            let last_change = history.last_change();
            let outdated = self
                .monitor
                .find(|latest| (latest.last_change() > last_change).then_some(()));
            let (evaluation, found) = tokio::select! {
                biased;
                tested = self.backend.test(check, history, cancel) => tested,
                () = outdated, if check.spec().is_outdated_by_faults => continue,
            };
            for feature in found["untried"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|value| value.as_str())
            {
                if self.untried.borrow_mut().insert(feature.to_owned()) {
                    let message = format!("Quorate could not test {feature}");
                    self.recorder.record(EventKind::Caveat { message });
                }
            }
            self.recorder.record(EventKind::Test(Test {
                id: id.clone(),
                check: check.inner().to_string(),
                began,
                evaluation,
                found,
            }));
            tokio::time::sleep(TEST_INTERVAL).await;
        }
    }
}
