//! The line-based frontend, used without a terminal. Reads stdin and prints to stderr.

use std::io::{BufRead, IsTerminal, Write, stdin};

use async_trait::async_trait;
use quorate_model::history::History;
use quorate_model::{Cluster, output};
use tokio::sync::{Mutex, mpsc};

use crate::frontend::Frontend;

#[derive(Debug, Default)]
pub(crate) struct Pipe {
    lines: Mutex<Option<mpsc::Receiver<String>>>,
}

#[async_trait(?Send)]
impl Frontend for Pipe {
    fn open(&self, _: &Cluster) -> std::io::Result<()> {
        Ok(())
    }

    fn close(&self) {}

    fn is_interactive(&self) -> bool {
        stdin().is_terminal()
    }

    fn show(&self, _: &Cluster, _: &History) {}

    fn say(&self, text: &str) {
        let _ = writeln!(output::stderr(), "{text}");
    }

    async fn read(&self) -> Option<String> {
        let line = self
            .lines
            .lock()
            .await
            .get_or_insert_with(read_lines)
            .recv()
            .await?;
        self.say(&format!("> {line}"));
        Some(line)
    }

    async fn interruption(&self) {
        std::future::pending::<()>().await;
    }
}

/// Reads stdin on a detached thread, because a blocking read cannot be cancelled.
fn read_lines() -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut lines = stdin().lock().split(b'\n').map_while(Result::ok);
        lines.try_for_each(|line| sender.blocking_send(String::from_utf8_lossy(&line).into_owned()))
    });
    receiver
}
