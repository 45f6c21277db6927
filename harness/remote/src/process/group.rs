//! The process group of a program.
//!
//! A group has the id of its leader. Once the leader is reaped, an unrelated process may get that
//! id. So the leader is reaped last, and no signal is sent afterwards.

use std::io;
use std::process::ExitStatus;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open};
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

use super::GRACE;

/// A program with all its children, except for daemons that have their own session.
pub(super) struct Group {
    leader: Mutex<Child>,
    /// Becomes readable when the leader exits. [`Child::wait`] would also reap it. It is no
    /// pipe, but `AsyncFd` needs `unsafe`, and a receiver can wait for any file descriptor.
    pidfd: Receiver,
    /// When it was sent SIGTERM.
    terminated: OnceLock<Instant>,
}

impl Group {
    /// Starts a program in a new group. Consumes the command, which holds the pipes open.
    pub(super) fn spawn(mut command: Command) -> io::Result<Self> {
        let leader = command.process_group(0).kill_on_drop(true).spawn()?;
        let pid = pid(&leader).ok_or(io::ErrorKind::NotFound)?;
        let pidfd = pidfd_open(pid, PidfdFlags::empty())?;
        Ok(Self {
            leader: Mutex::new(leader),
            pidfd: Receiver::from_owned_fd_unchecked(pidfd)?,
            terminated: OnceLock::new(),
        })
    }

    /// Waits until the leader has exited, and does not reap it.
    pub(super) async fn exited(&self) -> io::Result<()> {
        self.pidfd.readable().await
    }

    /// Waits for the leader's status. Signals have no effect from here on.
    pub(super) async fn reap(&self) -> io::Result<ExitStatus> {
        self.leader.lock().await.wait().await
    }

    /// Sends SIGTERM, but only once: a second one could interrupt the program's cleanup. Returns
    /// when it was sent.
    pub(super) fn terminate(&self) -> Instant {
        *self.terminated.get_or_init(|| {
            self.signal(Signal::TERM);
            Instant::now()
        })
    }

    /// Sends SIGKILL.
    pub(super) fn kill(&self) {
        self.signal(Signal::KILL);
    }

    fn signal(&self, signal: Signal) {
        // The leader is locked while it is being reaped, and has no id afterwards.
        if let Ok(leader) = self.leader.try_lock()
            && let Some(pid) = pid(&leader)
        {
            // This fails if the whole group has ended.
            let _ = kill_process_group(pid, signal);
        }
    }
}

impl Drop for Group {
    /// Stops a program whose task has panicked or whose runtime is shutting down. Nothing can be
    /// awaited then, so this blocks while the program cleans up.
    fn drop(&mut self) {
        let is_reaped = self.leader.get_mut().id().is_none();
        if is_reaped {
            return;
        }
        let grace = GRACE.saturating_sub(self.terminate().elapsed());
        let grace = Timespec::try_from(grace).unwrap_or_default();
        let _ = poll(&mut [PollFd::new(&self.pidfd, PollFlags::IN)], Some(&grace));
        self.kill();
    }
}

/// Sends SIGTERM when it is dropped, without waiting for the runtime to run a task.
pub(super) struct TerminateOnDrop(pub(super) Arc<Group>);

impl Drop for TerminateOnDrop {
    fn drop(&mut self) {
        self.0.terminate();
    }
}

fn pid(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id()?.try_into().ok()?)
}
