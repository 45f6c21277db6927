//! Converts a panic in the test's code into an [`Error`] with its source location.

use std::cell::Cell;
use std::panic;
use std::panic::AssertUnwindSafe;
use std::sync::Once;

use futures::FutureExt;
use quorate_engine::Line;
use quorate_model::event::Verdict;

use crate::error::{Error, Result};

thread_local! {
    /// The file, line and column of this thread's latest panic, which only a panic hook can see.
    static LOCATION: Cell<Option<(String, u32, u32)>> = const { Cell::new(None) };
}

/// Awaits `code`. If it panics, the panic is printed as usual, and returned as an error.
pub(crate) async fn catch<T>(code: impl Future<Output = Result<T>>) -> Result<T> {
    record_panic_locations();
    let payload = match AssertUnwindSafe(code).catch_unwind().await {
        Ok(ended) => return ended,
        Err(payload) => payload,
    };
    let message = payload.downcast_ref::<String>().map(String::as_str);
    let message = message
        .or(payload.downcast_ref::<&str>().copied())
        .unwrap_or("no message");
    Err(match LOCATION.take() {
        Some((file, line, column)) => {
            let reason = format!("panicked at {file}:{line}:{column}: {message}");
            Error::new(Verdict::Failed, reason).at(Line { file, number: line })
        }
        None => Error::new(Verdict::Failed, format!("panicked: {message}")),
    })
}

fn record_panic_locations() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            let location = panic
                .location()
                .map(|at| (at.file().to_owned(), at.line(), at.column()));
            // The thread-local may already have been destroyed.
            let _ = LOCATION.try_with(|latest| latest.set(location));
            previous_hook(panic);
        }));
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn catch_converts_panic_to_error_with_line() {
        let line = line!() + 1;
        let error = catch::<()>(async { panic!("no widgets") }).await;
        let error = error.unwrap_err();
        assert_eq!(error.line(), Some((file!(), line)));
        assert!(error.reason().ends_with(": no widgets"), "{error}");
        assert_eq!(catch(async { Ok(1) }).await.unwrap(), 1);
    }
}
