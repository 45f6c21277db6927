//! The full-screen frontend. Input and drawing run on a dedicated thread, so that a slow terminal
//! never delays the observers.

use std::cell::RefCell;
use std::io::{self, BufWriter, Write};
use std::mem::ManuallyDrop;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use async_trait::async_trait;
use quorate_model::history::History;
use quorate_model::{Cluster, output};
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::event::{self, Event};
use ratatui::crossterm::terminal::{
    EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode,
};
use ratatui::crossterm::{cursor, execute};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::sync::Notify;

use crate::frontend::Frontend;
use crate::prompt::Prompt;
use crate::screen::{Reaction, Screen};
use crate::view::View;

/// How long the thread waits for a key before checking whether to redraw.
const KEY_TIMEOUT: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 100_000_000,
};
/// The timeout for restoring the terminal. A hung terminal must not prevent reverting faults.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct Terminal {
    shared: Arc<Shared>,
    /// Disconnects when the thread exits.
    thread: RefCell<Option<mpsc::Receiver<()>>>,
}

#[derive(Debug, Default)]
struct Shared {
    screen: Mutex<Screen>,
    typed: Notify,
    interrupted: Notify,
}

#[async_trait(?Send)]
impl Frontend for Terminal {
    fn open(&self, cluster: &Cluster) -> io::Result<()> {
        self.shared.change().prompt = Prompt::new(cluster);
        enable_raw_mode()?;
        let shared = Arc::clone(&self.shared);
        output::redirect_stderr(Some(Box::new(move |text| shared.change().print(text))));
        let (running, ended) = mpsc::channel();
        self.thread.replace(Some(ended));
        let restorer = Restorer {
            shared: Arc::clone(&self.shared),
            _running: running,
        };
        std::thread::Builder::new()
            .spawn(move || restorer.interact())
            .map(drop)
    }

    fn close(&self) {
        self.shared.change().is_closed = true;
        let Some(ended) = self.thread.take() else {
            return;
        };
        // On timeout, leave stderr redirected, because writing to the terminal would also hang.
        if ended.recv_timeout(CLOSE_TIMEOUT) == Err(mpsc::RecvTimeoutError::Disconnected) {
            output::redirect_stderr(None);
            let transcript = self.shared.screen().transcript();
            let _ = write!(output::stderr(), "{transcript}");
        }
    }

    fn is_interactive(&self) -> bool {
        true
    }

    fn show(&self, cluster: &Cluster, history: &History) {
        let view = View::of(cluster, history);
        self.shared.change().view = view;
    }

    fn say(&self, text: &str) {
        let _ = writeln!(output::stderr(), "{text}");
    }

    async fn read(&self) -> Option<String> {
        loop {
            let line = self.shared.change().next_line();
            if let Some(line) = line {
                self.say(&format!("> {line}"));
                return Some(line);
            }
            self.shared.typed.notified().await;
        }
    }

    async fn interruption(&self) {
        self.shared.interrupted.notified().await;
    }
}

impl Shared {
    fn screen(&self) -> MutexGuard<'_, Screen> {
        self.screen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the screen and marks it for redrawing.
    fn change(&self) -> MutexGuard<'_, Screen> {
        let mut screen = self.screen();
        screen.has_changed = true;
        screen
    }

    fn handle(&self, event: &Event) {
        match self.change().handle(event) {
            Reaction::Nothing => {}
            Reaction::Typed => self.typed.notify_one(),
            Reaction::Interrupt => self.interrupted.notify_waiters(),
        }
    }
}

/// Restores the terminal and ends the session when the thread exits, even by panic.
struct Restorer {
    shared: Arc<Shared>,
    _running: mpsc::Sender<()>,
}

impl Restorer {
    fn interact(self) -> io::Result<()> {
        let shared = &self.shared;
        execute!(io::stdout(), EnterAlternateScreen)?;
        // The destructor of ratatui's `Terminal` panics if the terminal has been closed.
        let mut terminal = ManuallyDrop::new(ratatui::Terminal::new(CrosstermBackend::new(
            BufWriter::new(io::stdout()),
        ))?);
        while !shared.screen().is_closed {
            if std::mem::take(&mut shared.screen().has_changed) {
                terminal.draw(|frame| shared.screen().draw(frame))?;
            }
            await_key()?;
            while event::poll(Duration::ZERO)? {
                shared.handle(&event::read()?);
            }
        }
        Ok(())
    }
}

impl Drop for Restorer {
    fn drop(&mut self) {
        self.shared.change().quit();
        self.shared.typed.notify_one();
        self.shared.interrupted.notify_waiters();
        let _ = disable_raw_mode();
        let _ = execute!(io::stdout(), LeaveAlternateScreen, cursor::Show);
    }
}

/// Waits briefly for input. Fails if the terminal has hung up, because crossterm would busy-loop.
fn await_key() -> io::Result<()> {
    let stdin = io::stdin();
    let mut watched = [PollFd::new(&stdin, PollFlags::IN)];
    rustix::io::retry_on_intr(|| poll(&mut watched, Some(&KEY_TIMEOUT)))?;
    if watched[0]
        .revents()
        .intersects(PollFlags::HUP | PollFlags::ERR | PollFlags::NVAL)
    {
        return Err(io::ErrorKind::BrokenPipe.into());
    }
    Ok(())
}
