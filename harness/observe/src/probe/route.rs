//! Reaches a server on a machine, even if a fault cuts this host off from it: then from the machine
//! itself, over ssh.

use std::io;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt;
use quorate_connector::{Connector, RequestError, Stream};
use quorate_machines::machine::Fleet;
use quorate_machines::process::Command;
use quorate_model::MachineName;
use quorate_model::event::Silence;
use quorate_model::slowness::slowness;
use tokio::io::{AsyncReadExt, copy, duplex, split};

use super::answer::{NoAnswer, NoAnswerCause, RelayFailed, within};

/// The time limit for an answer, on each of the two ways.
pub(super) const TIMEOUT: Duration = Duration::from_secs(2);
/// How long the direct way is tried alone. The other one starts a program.
const HEAD_START: Duration = Duration::from_millis(500);
/// How many bytes a relay buffers.
const BUFFER: usize = 1 << 16;

/// The two ways to a server.
#[derive(Clone)]
pub struct Route {
    pub(super) direct: Connector,
    machine: MachineName,
    fleet: Arc<Fleet>,
}

impl Route {
    /// The route to a machine of this fleet.
    pub fn new(direct: Connector, machine: &MachineName, fleet: &Arc<Fleet>) -> Self {
        Self {
            direct,
            machine: machine.clone(),
            fleet: Arc::clone(fleet),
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
        let route = self.clone();
        let accepted = Arc::clone(accepted);
        self.direct.through(move |host, port| {
            let words = [
                "bash",
                "-c",
                include_str!("relay.sh"),
                "relay.sh",
                host,
                &port.to_string(),
            ];
            let command = route
                .fleet
                .ssh(&route.machine)
                .map(|ssh| ssh.command(words));
            let accepted = Arc::clone(&accepted);
            Box::pin(async move {
                let stream = relay(command.map_err(io::Error::other)?).await?;
                accepted.store(true, Ordering::Relaxed);
                Ok(stream)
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
    match (direct.cause, inside.cause) {
        (_, NoAnswerCause::Server) if accepted => (Silence::Mute, inside.reason),
        (_, NoAnswerCause::Refused) => (Silence::Down, inside.reason),
        (NoAnswerCause::Refused, _) if !accepted => (Silence::Down, direct.reason),
        _ => (Silence::Unreached, direct.reason),
    }
}

/// Starts a script like `relay.sh`, and returns its connection. The program ends when the connection is dropped.
pub(super) async fn relay(command: Command) -> io::Result<Box<dyn Stream>> {
    let (command, socket) = command.connected()?;
    let (mut connection, other_end) = duplex(BUFFER);
    let program = command.deadline(Duration::MAX).output();
    let carrying = tokio::spawn(async move {
        let (mut from_program, mut to_program) = split(socket);
        let (mut from_client, mut to_client) = split(other_end);
        let output = futures::future::join(program, copy(&mut from_program, &mut to_client));
        tokio::select! {
            (ended, _) = output => ended.err(),
            _ = copy(&mut from_client, &mut to_program) => None,
        }
    });
    match connection.read_u8().await {
        Ok(b'+') => Ok(Box::new(connection)),
        Ok(b'-') => Err(io::Error::new(
            ErrorKind::ConnectionRefused,
            "Connection refused",
        )),
        Ok(b'?') => Err(io::Error::other("the server has not accepted a connection")),
        _ => {
            drop(connection);
            let error = carrying.await.ok().flatten();
            let why = error.and_then(|it| it.tail().last().cloned());
            let why = why.unwrap_or_else(|| "ssh does not reach the machine".to_owned());
            Err(io::Error::other(RelayFailed(why)))
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    fn relay_to(port: u16) -> Command {
        Command::new("bash").args([
            "-c",
            include_str!("relay.sh"),
            "relay.sh",
            "127.0.0.1",
            &port.to_string(),
        ])
    }

    #[tokio::test]
    async fn a_relay_carries_both_directions_and_ends_with_either_side() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for client_ends in [true, false] {
            let mut client = relay(relay_to(listener.local_addr().unwrap().port()))
                .await
                .unwrap();
            // The first connection only shows that something listens.
            listener.accept().await.unwrap();
            let (mut server, _) = listener.accept().await.unwrap();
            client.write_u8(1).await.unwrap();
            assert_eq!(server.read_u8().await.unwrap(), 1);
            server.write_u8(2).await.unwrap();
            assert_eq!(client.read_u8().await.unwrap(), 2);
            if client_ends {
                drop(client);
                server.read_u8().await.unwrap_err();
            } else {
                drop(server);
                client.read_u8().await.unwrap_err();
            }
        }
    }

    #[tokio::test]
    async fn only_a_relay_that_works_can_report_that_nothing_listens() {
        let kind = async |command| relay(command).await.err().unwrap().kind();
        assert_eq!(kind(relay_to(1)).await, ErrorKind::ConnectionRefused);
        assert_eq!(kind(Command::new("false")).await, ErrorKind::Other);
    }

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
                Silence::Down,
            ),
            (
                NoAnswerCause::Server,
                NoAnswerCause::Server,
                true,
                Silence::Mute,
            ),
            (
                NoAnswerCause::Refused,
                NoAnswerCause::Server,
                true,
                Silence::Mute,
            ),
            (
                NoAnswerCause::Server,
                NoAnswerCause::Server,
                false,
                Silence::Unreached,
            ),
            (
                NoAnswerCause::Refused,
                NoAnswerCause::Other,
                true,
                Silence::Unreached,
            ),
            (
                NoAnswerCause::Host,
                NoAnswerCause::Other,
                false,
                Silence::Unreached,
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
