//! Asks for the sudo password once, and keeps it valid during long downloads and builds.
//!
//! Unlike Quorate's other child processes, `sudo` runs in the foreground so that it can prompt.

use std::io::IsTerminal;
use std::process::{Command, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use quorate_model::problem::Problem;

/// Well below sudo's timeout, which is 5 or 15 minutes by default.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

/// Keeps sudo's cached credentials from expiring until it is dropped.
#[derive(Debug)]
#[must_use]
pub struct SudoSession {
    _stop_on_drop: Sender<()>,
}

impl SudoSession {
    /// Lets sudo prompt for the password if it needs one and standard input is a terminal.
    /// `purpose` completes the prompt "password for USER, to ...".
    ///
    /// # Errors
    ///
    /// Fails if sudo rejects the user or the password.
    pub fn authenticate(purpose: &str) -> Result<Self, Problem> {
        if !is_root() && std::io::stdin().is_terminal() {
            let prompt = format!("[sudo] password for %p, to {purpose}: ");
            // `sudo --validate` would prompt even some users whose commands need no password.
            let status = Command::new("sudo").args(["-p", &prompt, "true"]).status();
            // If sudo is not installed, the first command that needs it reports the error.
            if status.is_ok_and(|status| !status.success()) {
                return Err(Problem::new(
                    format!("root is required to {purpose}, but sudo failed"),
                    "try again, or ask your administrator for permission to use sudo",
                ));
            }
        }
        Ok(Self::keep_alive())
    }

    /// Keeps credentials valid if sudo has cached any. Never prompts.
    pub fn keep_alive() -> Self {
        Self::refreshing(REFRESH_INTERVAL, || !is_root() && refresh_credentials())
    }

    /// Calls `refresh` at each interval, until it returns false or the session is dropped.
    fn refreshing(interval: Duration, refresh: impl Fn() -> bool + Send + 'static) -> Self {
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || {
            while receiver.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) && refresh() {}
        });
        Self {
            _stop_on_drop: sender,
        }
    }
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

fn refresh_credentials() -> bool {
    Command::new("sudo")
        .args(["-n", "-v"])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(1);

    #[test]
    fn session_refreshes_until_it_is_dropped() {
        let (sender, refreshes) = mpsc::channel();
        let session = SudoSession::refreshing(INTERVAL, move || sender.send(()).is_ok());
        assert_eq!(refreshes.iter().take(3).count(), 3);
        drop(session);
        // This loop ends only when the thread has exited.
        while refreshes.recv().is_ok() {}
    }

    #[test]
    fn session_stops_after_a_failed_refresh() {
        let (sender, refreshes) = mpsc::channel();
        let _session = SudoSession::refreshing(INTERVAL, move || {
            sender.send(()).unwrap();
            false
        });
        assert_eq!(refreshes.iter().count(), 1);
    }
}
