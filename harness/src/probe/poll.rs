//! Polls one server over the same connection, and records when its answer changes.

use std::io::ErrorKind;
use std::time::Duration;

use async_trait::async_trait;
use quorate_connector::{Connection, RequestError};

use super::Context;
use crate::event::What;
use crate::process::slowness;

/// The time limit for an answer.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Why a server did not answer.
pub(super) struct NoAnswer {
    pub(super) reason: String,
    /// Whether its machine refused the connection.
    pub(super) refused: bool,
}

impl From<RequestError> for NoAnswer {
    fn from(error: RequestError) -> Self {
        let refused = matches!(&error, RequestError::Connect(error) if error.kind() == ErrorKind::ConnectionRefused);
        Self { reason: chain(&error), refused }
    }
}

/// A server that can be polled.
#[async_trait]
pub(super) trait Server: Send {
    /// An answer, which is compared with the previous one.
    type Answer: PartialEq + Send;

    /// Sends one request. Opens a connection if there is none.
    async fn ask(&mut self, connection: &mut Option<Connection>) -> Result<Self::Answer, RequestError>;

    /// The event for an answer, or for the reason why there is none.
    fn event(&self, answer: Result<&Self::Answer, &NoAnswer>) -> What;

    /// Clears cached data, so that the next answer is up to date.
    fn forget(&mut self) {}
}

/// Polls until cancelled.
pub(super) async fn poll(mut server: impl Server, interval: Duration, mut context: Context) {
    let timeout = TIMEOUT * slowness();
    let mut ticks = context.ticks(interval);
    let (mut last, mut connection) = (None, None);
    let mut due = false;
    loop {
        let answer = tokio::select! {
            biased;
            () = context.cancel.cancelled() => break,
            _ = context.refresh.changed() => {
                // A request that was already sent may be answered with the old state, so it is abandoned with its connection.
                if due {
                    connection = None;
                }
                server.forget();
                (last, due) = (None, true);
                continue;
            }
            _ = ticks.tick(), if !due => {
                due = true;
                continue;
            }
            answer = tokio::time::timeout(timeout, server.ask(&mut connection)), if due => answer,
        };
        due = false;
        let answer = match answer {
            Ok(answer) => answer.map_err(NoAnswer::from),
            Err(_) => Err(NoAnswer { reason: format!("no answer within {timeout:?}"), refused: false }),
        };
        if answer.is_err() {
            connection = None;
        }
        let changed = match (&last, &answer) {
            (Some(Ok(last)), Ok(answer)) => last != answer,
            (Some(Err(_)), Err(_)) => false,
            _ => true,
        };
        if changed {
            context.recorder.record(server.event(answer.as_ref()));
            last = Some(answer);
        }
    }
}

/// The result of a request, or its error in one line. If it takes too long, the error says what was `awaited`, such as an `answer`.
pub(crate) async fn within<T, E: std::error::Error>(
    timeout: Duration,
    awaited: &str,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, String> {
    let result = tokio::time::timeout(timeout, request).await;
    result.map_err(|_| format!("no {awaited} within {timeout:?}"))?.map_err(|error| chain(&error))
}

/// An error with its causes, in one line.
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(source) = cause {
        let message = source.to_string();
        if !text.contains(&message) {
            text.push_str(": ");
            text.push_str(&message);
        }
        cause = source.source();
    }
    text
}
