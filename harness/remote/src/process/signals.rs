//! Handles the signals that ask Quorate to stop: Ctrl-C, `kill` and a closed terminal.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Receives SIGINT, SIGTERM and SIGHUP, replacing their default action of ending the process.
#[derive(Debug)]
pub struct Signals(Vec<Signal>);

impl Signals {
    /// Installs the signal handlers. Must be called within a tokio runtime.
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

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        futures::future::select_all(self.0.iter_mut().map(|signal| Box::pin(signal.recv()))).await;
        // Ignore SIGHUP from now on. A closing terminal sends several, and they must not be
        // mistaken for a repeated request to stop.
        self.0.truncate(2);
    }
}
