//! Finds the processes that a command started outside its process group, such as a browser.

use std::sync::atomic::{AtomicU64, Ordering};

use rustix::process::{Pid, Signal, kill_process};

/// The environment variable that marks the descendants of one command. `reaper.sh` knows it too.
const VARIABLE: &str = "QUORATE_CONFINED";

/// The processes that have inherited one command's mark.
pub(super) struct Descendants {
    /// The variable, as `NAME=VALUE`.
    mark: String,
}

impl Descendants {
    pub(super) fn mark(command: &mut tokio::process::Command) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let value = format!("{}-{number}", std::process::id());
        command.env(VARIABLE, &value);
        Self {
            mark: format!("{VARIABLE}={value}"),
        }
    }

    /// Kills the processes. Does nothing on a system without `/proc`.
    pub(super) fn kill(&self) {
        // A process may start another while it is being killed, so look again.
        for _ in 0..3 {
            let found = self.find();
            if found.is_empty() {
                return;
            }
            for pid in found {
                _ = kill_process(pid, Signal::KILL);
            }
        }
    }

    fn find(&self) -> Vec<Pid> {
        let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        let marked = entries.filter_map(|entry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            let environment = std::fs::read(entry.path().join("environ")).ok()?;
            let mut variables = environment.split(|byte| *byte == 0);
            variables
                .any(|variable| variable == self.mark.as_bytes())
                .then_some(pid)
        });
        marked.collect()
    }
}
