//! A network namespace from which a user's program reaches nothing but Quorate's own ports.
//!
//! A socket belongs to the namespace in which it was created, whichever process holds it. Quorate
//! therefore takes sockets from a helper inside, and listens on them without entering.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::fd::{OwnedFd, RawFd};
use std::time::Duration;

use quorate_remote::process::{Command, Output, ProcessError};
use rustix::process::{Pid, geteuid};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UnixStream};
use tokio::sync::Mutex;
use tokio_util::task::AbortOnDropHandle;

use crate::LoopbackPort;

const BACKLOG: u32 = 1024;

/// A network namespace with only a loopback interface. Its ports close when it is dropped.
pub struct Enclosure {
    helper: Mutex<BufReader<UnixStream>>,
    pid: Pid,
    _running: AbortOnDropHandle<Result<Output, ProcessError>>,
    passages: Vec<LoopbackPort>,
}

impl Enclosure {
    /// Creates a namespace in which only the `allowed` addresses lead to their usual servers.
    ///
    /// # Errors
    /// Fails if the host does not let this user create a namespace, or use its sockets.
    pub async fn open(allowed: &[SocketAddrV4]) -> io::Result<Self> {
        let mut unshare = Command::new("unshare").label("unshare --net").arg("--net");
        if !geteuid().is_root() {
            unshare = unshare.args(["--map-current-user", "--keep-caps"]);
        }
        let foreign = allowed.iter().filter(|it| !it.ip().is_loopback());
        let (command, helper) = unshare
            .args(["perl", "-e", include_str!("enclosure.pl")])
            .args(foreign.map(|it| it.ip().to_string()))
            .timeout(Duration::MAX)
            .connected()?;
        let running = AbortOnDropHandle::new(tokio::spawn(command.output()));
        let mut helper = BufReader::new(helper);
        let pid = match read_number(&mut helper).await {
            Ok(pid) => Pid::from_raw(pid).ok_or(io::ErrorKind::InvalidData)?,
            Err(error) => {
                drop(helper);
                return Err(running.await?.err().map_or(error, io::Error::other));
            }
        };
        let mut enclosure = Self {
            helper: Mutex::new(helper),
            pid,
            _running: running,
            passages: Vec::new(),
        };
        for &address in allowed {
            let pass = move |mut client| async move {
                copy_bidirectional(&mut client, &mut TcpStream::connect(address).await?).await
            };
            let passage = LoopbackPort::serve(enclosure.bind(address).await?, pass, drop)?;
            enclosure.passages.push(passage);
        }
        // The host may refuse these too, which must not look like a failure of the user's program.
        enclosure.listen().await?;
        let trial = enclosure.enter(Command::new("true").label("nsenter"));
        trial.output().await.map_err(io::Error::other)?;
        Ok(enclosure)
    }

    /// Makes `command` run inside.
    pub fn enter(&self, command: Command) -> Command {
        let pid = self.pid.as_raw_nonzero().to_string();
        let mut options = vec!["--target", &pid, "--net"];
        if !geteuid().is_root() {
            options.extend(["--user", "--preserve-credentials"]);
        }
        command.through("nsenter", &options)
    }

    /// Listens on a free loopback port inside.
    pub(crate) async fn listen(&self) -> io::Result<TcpListener> {
        self.bind(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0)).await
    }

    async fn bind(&self, address: SocketAddrV4) -> io::Result<TcpListener> {
        let mut helper = self.helper.lock().await;
        helper.write_all(b"\n").await?;
        let socket = std::net::TcpStream::from(take(self.pid, read_number(&mut helper).await?)?);
        socket.set_nonblocking(true)?;
        let socket = TcpSocket::from_std_stream(socket);
        socket.bind(address.into())?;
        socket.listen(BACKLOG)
    }
}

async fn read_number(helper: &mut BufReader<UnixStream>) -> io::Result<i32> {
    let mut line = String::new();
    helper.read_line(&mut line).await?;
    let number = line.trim().parse();
    number.map_err(|_| io::Error::other("the process that holds the network namespace has ended"))
}

/// Duplicates a file descriptor of another process.
#[cfg(target_os = "linux")]
fn take(from: Pid, descriptor: RawFd) -> io::Result<OwnedFd> {
    use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
    let process = pidfd_open(from, PidfdFlags::empty())?;
    Ok(pidfd_getfd(process, descriptor, PidfdGetfdFlags::empty())?)
}

#[cfg(not(target_os = "linux"))]
fn take(_: Pid, _: RawFd) -> io::Result<OwnedFd> {
    Err(io::ErrorKind::Unsupported.into())
}
