//! Tests of the cluster that are too expensive to run all the time. They run only while a check
//! needs them.

use std::convert::Infallible;
use std::time::Duration;

use futures::future::join_all;
use quorate_model::event::{EventKind, Test};
use quorate_steps::check::Check;
use tokio_util::sync::CancellationToken;

use crate::Engine;

/// The pause between two tests.
const PAUSE: Duration = Duration::from_secs(1);

impl Engine<'_> {
    /// Awaits `work`, and meanwhile runs the tests that the checks need.
    pub(super) async fn test_during<T>(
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
        // The work comes first, because only tests that begin after it count.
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
                .find(|it| (it.last_change() > last_change).then_some(()));
            let (evaluation, found) = tokio::select! {
                biased;
                tested = self.backend.test(check, history, cancel) => tested,
                () = outdated, if check.spec().is_outdated_by_faults => continue,
            };
            for part in found["untried"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|it| it.as_str())
            {
                if self.untried.borrow_mut().insert(part.to_owned()) {
                    let message = format!("Quorate could not test {part}");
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
            tokio::time::sleep(PAUSE).await;
        }
    }
}
