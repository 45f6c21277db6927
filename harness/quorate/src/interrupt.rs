//! Handles signals by delaying process exit until all tests have reverted their faults.
//!
//! nextest sends SIGTERM to a test that times out, and forwards Ctrl-C.

use std::io;
use std::sync::{LazyLock, Mutex, PoisonError};

use quorate_model::event::Verdict;
use quorate_remote::process::Signals;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// Canceled by the first signal.
static INTERRUPTED: LazyLock<CancellationToken> = LazyLock::new(CancellationToken::new);
/// Tracks the tests in this process that have not finished cleaning up.
static RUNNING: LazyLock<TaskTracker> = LazyLock::new(TaskTracker::new);

/// Registers a test. Returns a token that is canceled by a signal, and a guard that delays process
/// exit until it is dropped.
pub(crate) fn register() -> io::Result<(CancellationToken, TaskTrackerToken)> {
    static IS_LISTENING: Mutex<bool> = Mutex::new(false);
    let guard = RUNNING.token();
    let mut is_listening = IS_LISTENING.lock().unwrap_or_else(PoisonError::into_inner);
    if !*is_listening {
        listen()?;
        *is_listening = true;
    }
    Ok((INTERRUPTED.child_token(), guard))
}

/// Starts the signal handler on a dedicated thread, which outlives each test's runtime.
fn listen() -> io::Result<()> {
    let (started, has_started) = std::sync::mpsc::channel();
    let handle = move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        runtime.block_on(async {
            let signals = Signals::listen()?;
            let _ = started.send(());
            exit_after(signals).await
        })
    };
    let thread = std::thread::Builder::new()
        .name("quorate-signals".to_owned())
        .spawn(handle)?;
    match has_started.recv() {
        Ok(()) => Ok(()),
        Err(_) => thread.join().unwrap_or_else(|_| {
            Err(io::Error::other(
                "cannot handle signals: the thread panicked",
            ))
        }),
    }
}

/// Interrupts all tests on the first signal. Exits once they have finished, or on the third signal.
async fn exit_after(mut signals: Signals) -> ! {
    signals.next().await;
    INTERRUPTED.cancel();
    RUNNING.close();
    let third_signal = async {
        signals.next().await;
        signals.next().await;
    };
    tokio::select! {
        () = RUNNING.wait() => {}
        () = third_signal => {}
    }
    std::process::exit(i32::from(Verdict::Interrupted.exit_code()))
}
