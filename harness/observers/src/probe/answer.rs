//! Waits for the answer to a request, and says why there was none.

use std::error::Error;
use std::io;
use std::io::ErrorKind;
use std::time::Duration;

use quorate_connector::RequestError;
use quorate_model::slowness::slowness;
use quorate_model::{Obstacle, Unknown};
use rustix::io::Errno;

use super::ANSWER_TIMEOUT;

/// Why a request got no answer.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{reason}")]
pub struct NoAnswer {
    /// The error with its causes, in one line.
    pub(super) reason: String,
    pub(super) cause: NoAnswerCause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NoAnswerCause {
    /// The connection was refused.
    Refused,
    /// The server has reported an error of its own, or has an expired certificate.
    Server,
    /// This host could not send the request, for example because it has too many open files. That
    /// says nothing about the server.
    Host,
    /// There was no answer in time.
    Timeout,
    Other,
}

impl NoAnswer {
    /// An error of Quorate, before it sent the request.
    pub fn own(error: &dyn Error) -> Self {
        Self {
            reason: chain(error),
            cause: NoAnswerCause::Host,
        }
    }

    /// The error of a request.
    pub(super) fn of(error: &(dyn Error + 'static)) -> Self {
        Self {
            reason: chain(error),
            cause: cause(error),
        }
    }

    /// Whether the request never left, so that it says nothing about the server.
    pub(super) fn was_not_sent(&self) -> bool {
        self.cause == NoAnswerCause::Host
    }

    /// Whether the connection was refused.
    pub fn is_refusal(&self) -> bool {
        self.cause == NoAnswerCause::Refused
    }

    /// Whether nothing at all came back in time.
    pub fn is_timeout(&self) -> bool {
        self.cause == NoAnswerCause::Timeout
    }

    /// What kept Quorate from looking, if it needed the answer for that.
    pub fn obstacle(&self) -> Obstacle {
        if self.cause == NoAnswerCause::Host {
            Obstacle::Quorate
        } else {
            Obstacle::Cluster
        }
    }

    pub(super) fn unknown(self) -> Unknown {
        Unknown::new(self.obstacle(), self.reason)
    }
}

/// The result of a request. If it takes too long, the error says what was `awaited`, such as an
/// `answer`.
pub async fn within<T, E: Error + 'static>(
    timeout: Duration,
    awaited: &str,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, NoAnswer> {
    match tokio::time::timeout(timeout, request).await {
        Ok(result) => result.map_err(|error| NoAnswer::of(&error)),
        Err(_) => Err(NoAnswer {
            reason: format!("no {awaited} within {timeout:?}"),
            cause: NoAnswerCause::Timeout,
        }),
    }
}

/// The answer to a request that Quorate needs to look at the cluster.
pub(super) async fn ask<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T, Unknown> {
    let answered = async {
        match request.await {
            // The API works, but not for this request or for these credentials.
            Err(kube::Error::Api(status)) if [400, 403, 405].contains(&status.code) => {
                Ok(Err(Unknown::new(Obstacle::Quorate, status.message)))
            }
            other => other.map(Ok),
        }
    };
    within(ANSWER_TIMEOUT * slowness(), "answer", answered)
        .await
        .map_err(|error| {
            Unknown::new(
                error.obstacle(),
                format!("the API does not answer: {error}"),
            )
        })?
}

fn cause(error: &(dyn Error + 'static)) -> NoAnswerCause {
    /// The host has run out of files, memory or ports.
    const EXHAUSTED: [Errno; 5] = [
        Errno::MFILE,
        Errno::NFILE,
        Errno::NOMEM,
        Errno::NOBUFS,
        Errno::ADDRNOTAVAIL,
    ];
    if error
        .downcast_ref::<RequestError>()
        .is_some_and(RequestError::is_server_error)
    {
        return NoAnswerCause::Server;
    }
    let mut causes = std::iter::successors(Some(error), |error| (*error).source());
    let io = causes.find_map(|cause| cause.downcast_ref::<io::Error>());
    match io {
        Some(error) if error.kind() == ErrorKind::ConnectionRefused => NoAnswerCause::Refused,
        Some(error)
            if Errno::from_io_error(error).is_some_and(|errno| EXHAUSTED.contains(&errno)) =>
        {
            NoAnswerCause::Host
        }
        _ => NoAnswerCause::Other,
    }
}

/// An error with its causes, in one line.
pub fn chain(error: &dyn Error) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exhausted_host_is_not_blamed_on_the_server() {
        let connecting = |errno: Errno| cause(&RequestError::Connect(errno.into()));
        assert_eq!(connecting(Errno::MFILE), NoAnswerCause::Host);
        assert_eq!(connecting(Errno::CONNREFUSED), NoAnswerCause::Refused);
        assert_eq!(connecting(Errno::HOSTUNREACH), NoAnswerCause::Other);
        assert_eq!(cause(&RequestError::Status(503)), NoAnswerCause::Server);
        assert_eq!(cause(&RequestError::Status(403)), NoAnswerCause::Other);
    }
}
