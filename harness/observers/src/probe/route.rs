//! Reaches a server on a machine, even if a fault cuts this host off from it: then from the machine
//! itself, over ssh.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use quorate_connector::{Connector, RequestError, Stream};
use quorate_model::MachineName;
use quorate_model::event::Silence;
use quorate_model::slowness::slowness;
use quorate_remote::fleet::Fleet;

use super::answer::{NoAnswer, NoAnswerCause, within};
use crate::Relay;

/// The time limit for an answer, on each of the two ways.
pub(super) const TIMEOUT: Duration = Duration::from_secs(2);
/// How long the direct way is tried alone. The other one starts a program.
const HEAD_START: Duration = Duration::from_millis(500);

/// The two ways to a server.
#[derive(Clone)]
pub struct Route {
    pub(super) direct: Connector,
    relay: Relay,
}

impl Route {
    /// The route to a machine of this fleet.
    pub fn new(direct: Connector, machine: &MachineName, fleet: &Arc<Fleet>) -> Self {
        Self {
            direct,
            relay: Relay::on_machine(fleet, machine, ""),
        }
    }

    /// Sends a request, and returns the first answer on either way. Without one, returns what that
    /// shows, and the error.
    pub async fn ask<T, F>(&self, request: impl Fn(Connector) -> F) -> Result<T, (Silence, String)>
    where
        F: Future<Output = Result<T, RequestError>>,
    {
        let timeout = TIMEOUT * slowness();
        let accepted = Arc::new(AtomicBool::new(false));
        let mut direct = Box::pin(within(timeout, "answer", request(self.direct.clone())));
        let inside = async || within(timeout, "answer", request(self.inside(&accepted))).await;
        let (direct, inside) = match tokio::time::timeout(HEAD_START * slowness(), &mut direct)
            .await
        {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(direct)) => match inside().await {
                Ok(answer) => return Ok(answer),
                Err(inside) => (direct, inside),
            },
            // The first answer ends both, as the first error would with `try_join`.
            Err(_) => match futures::future::try_join(direct.map(flip), inside().map(flip)).await {
                Err(answer) => return Ok(answer),
                Ok(errors) => errors,
            },
        };
        Err(silence(direct, inside, accepted.load(Ordering::Relaxed)))
    }

    /// Connects from the machine itself, and notes when the server has `accepted` a connection.
    fn inside(&self, accepted: &Arc<AtomicBool>) -> Connector {
        let relay = self.relay.clone();
        let accepted = Arc::clone(accepted);
        self.direct.through(move |host, port| {
            let relay = relay.clone();
            let host = host.to_owned();
            let accepted = Arc::clone(&accepted);
            Box::pin(async move {
                let stream = match relay.connect("127.0.0.1", port).await {
                    Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
                        relay.connect(&host, port).await?
                    }
                    other => other?,
                };
                accepted.store(true, Ordering::Relaxed);
                Ok(Box::new(stream) as Box<dyn Stream>)
            })
        })
    }
}

fn flip<T, E>(result: Result<T, E>) -> Result<E, T> {
    result.map_or_else(Ok, Err)
}

/// What the errors on both ways show. A packet filter can refuse or drop connections from this
/// host, so the machine's own view counts.
fn silence(direct: NoAnswer, inside: NoAnswer, accepted: bool) -> (Silence, String) {
    match inside.cause {
        NoAnswerCause::Server | NoAnswerCause::Timeout if accepted => {
            (Silence::Unresponsive, inside.reason)
        }
        NoAnswerCause::Refused => (Silence::Down, inside.reason),
        _ => (Silence::Unreachable, direct.reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_machine_itself_sees_decides() {
        let error = |cause| NoAnswer {
            reason: String::new(),
            cause,
        };
        for (direct, inside, accepted, expected) in [
            (
                NoAnswerCause::Server,
                NoAnswerCause::Refused,
                false,
                Silence::Down,
            ),
            (
                NoAnswerCause::Refused,
                NoAnswerCause::Other,
                false,
                Silence::Unreachable,
            ),
            (
                NoAnswerCause::Server,
                NoAnswerCause::Server,
                true,
                Silence::Unresponsive,
            ),
            (
                NoAnswerCause::Refused,
                NoAnswerCause::Server,
                true,
                Silence::Unresponsive,
            ),
            (
                NoAnswerCause::Server,
                NoAnswerCause::Server,
                false,
                Silence::Unreachable,
            ),
            (
                NoAnswerCause::Refused,
                NoAnswerCause::Other,
                true,
                Silence::Unreachable,
            ),
            (
                NoAnswerCause::Host,
                NoAnswerCause::Other,
                false,
                Silence::Unreachable,
            ),
        ] {
            assert_eq!(
                silence(error(direct), error(inside), accepted).0,
                expected,
                "{direct:?} {inside:?} {accepted}"
            );
        }
    }
}
