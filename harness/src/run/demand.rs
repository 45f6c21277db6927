//! Tests of the cluster that are too expensive to run all the time. They run only while a check needs them.

use std::pin::pin;
use std::time::Duration;

use futures::future::join_all;
use tokio_util::sync::CancellationToken;

use super::engine::Engine;
use crate::check::Check;
use crate::check::{Judgement, TestContext};
use crate::event::{Test, What};
use crate::probe::Observers;

/// The pause between two tests.
const PAUSE: Duration = Duration::from_secs(1);

/// Awaits `work`, and meanwhile runs the tests that the checks need.
pub(super) async fn test_during<T>(
    engine: &Engine,
    observers: &Observers,
    checks: &[&Check],
    work: impl Future<Output = T>,
) -> T {
    let cancel = engine.cancel.child_token();
    let _cancels_when_dropped = cancel.clone().drop_guard();
    let tests = join_all(checks.iter().map(async |check| {
        while test(engine, observers, check, &cancel).await.is_some() {
            tokio::time::sleep(PAUSE).await;
        }
    }));
    let mut work = pin!(work);
    tokio::select! {
        done = &mut work => done,
        // No check needs a test.
        _ = tests => work.await,
    }
}

/// Tests the cluster for a check, and records the result. `None` if the check needs no test.
pub(super) async fn test(
    engine: &Engine,
    observers: &Observers,
    check: &Check,
    cancel: &CancellationToken,
) -> Option<Judgement> {
    let Engine { access, fleet, .. } = engine;
    let (topology, history) = (&engine.scenario.topology, engine.monitor.history());
    let context = TestContext { topology, fleet, access, observers, history, cancel };
    let began = engine.recorder.now();
    let (judgement, found) = check.test(&context).await?;
    let check = check.inner().to_string();
    engine.recorder.record(What::Test(Test { check, began, judgement: judgement.clone(), found }));
    Some(judgement)
}
