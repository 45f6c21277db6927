//! Drives a shell in tmux, for testing the console in a real terminal.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::{Bench, host};

/// The timeout for every wait, with margin for a busy host.
const TIMEOUT: Duration = Duration::from_secs(120);

/// An 80x24 terminal. Dropping it hangs up the shell.
#[derive(Debug)]
pub struct Terminal {
    /// Holds the tmux socket, whose path must be short.
    directory: TempDir,
}

impl Terminal {
    /// Opens a shell in the bench's directory, in which `quorate` runs the binary under test.
    pub fn open(bench: &Bench) -> Self {
        let terminal = Self {
            directory: tempfile::tempdir().unwrap(),
        };
        let start = terminal.tmux(&[
            "-f",
            "/dev/null",
            "new-session",
            "-d",
            "-x",
            "80",
            "-y",
            "24",
            "bash --norc",
        ]);
        let mut environment = bench.environment(&bench.env);
        environment.insert("TERMINAL".into(), terminal.socket().into());
        environment.insert("QUORATE".into(), bench.binary.clone().into());
        start
            .dir(bench.directory())
            .full_env(environment)
            .run()
            .unwrap();
        terminal
            .enter(r#"unset HISTFILE; quorate() { clear; "$QUORATE" "$@"; echo "exit code $?"; }"#);
        terminal
    }

    fn socket(&self) -> PathBuf {
        self.directory.path().join("tmux")
    }

    fn tmux(&self, args: &[&str]) -> duct::Expression {
        duct::cmd(
            "tmux",
            [&["-u", "-S", self.socket().to_str().unwrap()], args].concat(),
        )
    }

    /// Types a line.
    pub fn enter(&self, line: &str) -> &Self {
        self.tmux(&["send-keys", "-l", line]).run().unwrap();
        self.press("Enter")
    }

    /// Presses a key, such as `C-c`.
    pub fn press(&self, key: &str) -> &Self {
        self.tmux(&["send-keys", key]).run().unwrap();
        self
    }

    /// Resizes the terminal.
    pub fn resize(&self, columns: u16, rows: u16) -> &Self {
        self.tmux(&[
            "resize-window",
            "-x",
            &columns.to_string(),
            "-y",
            &rows.to_string(),
        ])
        .run()
        .unwrap();
        self
    }

    /// Waits until the screen contains `text`. Whitespace on the screen is collapsed to single
    /// spaces.
    #[track_caller]
    pub fn shows(&self, text: &str) -> &Self {
        eventually(|| {
            let screen = self.tmux(&["capture-pane", "-p", "-J"]).read().unwrap();
            let words = Vec::from_iter(screen.split_whitespace()).join(" ");
            words
                .contains(text)
                .then_some(())
                .ok_or(format!("`{text}` is not on the screen:\n{screen}"))
        });
        self
    }

    /// Asserts that the main screen, the cursor and input echo have been restored.
    #[track_caller]
    pub fn assert_restored(&self) {
        assert_eq!(
            self.tmux(&["display", "-p", "#{alternate_on} #{cursor_flag}"])
                .read()
                .unwrap(),
            "0 1"
        );
        self.enter("stty -a").shows(" isig icanon iexten echo ");
    }

    /// Sends SIGKILL to the console process.
    pub fn kill_console(&self) {
        let all = host::processes_with(&format!("TERMINAL={}", self.socket().display()));
        let is_console = |(_, line): &(Pid, String)| line.contains("quorate-under-test console");
        kill_process(all.into_iter().find(is_console).unwrap().0, Signal::KILL).unwrap();
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.tmux(&["kill-server"]).run();
    }
}

/// Retries `check` until it succeeds. On timeout, panics with the last error.
#[track_caller]
pub fn eventually(mut check: impl FnMut() -> Result<(), String>) {
    let started = Instant::now();
    while let Err(error) = check() {
        assert!(started.elapsed() < TIMEOUT, "{error}");
        std::thread::sleep(Duration::from_millis(200));
    }
}
