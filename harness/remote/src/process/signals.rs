//! The signals that ask Quorate to stop: Ctrl-C, `kill`, and a closed terminal.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives SIGINT, SIGTERM and SIGHUP, which then no longer end the process.
#[derive(Debug)]
pub struct Signals(Vec<Signal>);

impl Signals {
    /// Begins to receive them. Needs a tokio runtime.
    pub fn listen() -> io::Result<Self> {
        let kinds = [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
        ];
        let signals = kinds.into_iter().map(signal).collect::<Result<_, _>>();
        signals
            .map(Self)
            .map_err(|error| io::Error::other(format!("cannot handle signals: {error}")))
    }

    /// Waits for the next one.
    pub async fn next(&mut self) {
        futures::future::select_all(self.0.iter_mut().map(|signal| Box::pin(signal.recv()))).await;
        // A closed terminal sends several hangups. They do not mean that the user is in a hurry.
        self.0.truncate(2);
    }
}
