//! Tests take turns, also across processes, and the last one removes the cluster.
//!
//! Two files in the state folder are locked for that. The kernel releases both even if a test is
//! killed.

use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

/// How often a test looks whether it is its turn.
const POLL: Duration = Duration::from_millis(100);

/// The right to use the cluster of the tests, until this is dropped.
#[derive(Debug)]
pub(crate) struct Turn {
    /// Locked by the test whose turn it is.
    _turn: File,
    /// All tests that wait share a lock on it.
    waiting: File,
}

impl Turn {
    /// Waits for the turn. Calls `on_wait` first, if another test has it. Returns `None` if that is
    /// still so when this is cancelled.
    pub(crate) async fn take(
        state: &Path,
        cancel: &CancellationToken,
        on_wait: impl FnOnce(),
    ) -> io::Result<Option<Self>> {
        std::fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(state)?;
        let open = |name| {
            File::options()
                .create(true)
                .append(true)
                .open(state.join(name))
        };
        let turn = open("turn.lock")?;
        let waiting = open("waiting.lock")?;
        waiting.lock_shared()?;
        let mut on_wait = Some(on_wait);
        while !try_lock(&turn)? {
            if cancel.is_cancelled() {
                return Ok(None);
            }
            if let Some(on_wait) = on_wait.take() {
                on_wait();
            }
            tokio::time::sleep(POLL).await;
        }
        waiting.unlock()?;
        Ok(Some(Self {
            _turn: turn,
            waiting,
        }))
    }

    /// Whether another test is waiting for its turn.
    pub(crate) fn is_awaited(&self) -> io::Result<bool> {
        let is_last = try_lock(&self.waiting)?;
        self.waiting.unlock()?;
        Ok(!is_last)
    }
}

fn try_lock(file: &File) -> io::Result<bool> {
    match file.try_lock() {
        Ok(()) => Ok(true),
        Err(TryLockError::WouldBlock) => Ok(false),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn tests_take_turns_and_the_last_one_knows_it() {
        let state = tempfile::tempdir().unwrap();
        let cancel = CancellationToken::new();
        let take = || Turn::take(state.path(), &cancel, || {});
        let first = take().await.unwrap().unwrap();
        assert!(!first.is_awaited().unwrap());
        let mut second = pin!(take());
        assert!(poll!(&mut second).is_pending(), "two tests have the turn");
        assert!(first.is_awaited().unwrap());
        drop(first);
        assert!(!second.await.unwrap().unwrap().is_awaited().unwrap());
    }

    #[tokio::test]
    async fn a_cancelled_test_no_longer_waits() {
        let state = tempfile::tempdir().unwrap();
        let cancel = CancellationToken::new();
        let first = Turn::take(state.path(), &cancel, || {})
            .await
            .unwrap()
            .unwrap();
        let second = Turn::take(state.path(), &cancel, || cancel.cancel())
            .await
            .unwrap();
        assert!(second.is_none());
        assert!(!first.is_awaited().unwrap());
    }
}
