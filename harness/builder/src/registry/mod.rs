//! A read-only container registry that serves [`Images`] from the host to all machines.
//!
//! Images are fetched on demand, because operators start pods that no manifest lists. The registry
//! listens on a Unix socket that only the current user can open, and SSH forwards a loopback port
//! on each machine to that socket. This works with every provider, is unaffected by network faults,
//! and does not expose private images on a host port.

mod protocol;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::{join, join_all};
use protocol::{RegistryResource, Request, Response};
use quorate_model::ImageName;
use quorate_model::record::Recorder;
use quorate_model::timeouts::timeout_multiplier;
use quorate_providers::artifact::images::Images;
use quorate_remote::ssh::Ssh;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The registry's port on every machine. It is above the ephemeral and NodePort ranges.
pub(crate) const PORT: u16 = 61500;
/// The socket's file name. The leading dot prevents a collision with a machine's SSH socket.
const SOCKET: &str = ".registry";
/// The delay between attempts to connect to a machine.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long to tolerate port forwarding failures. sshd keeps the port bound until it notices that
/// the previous connection has closed.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(20);

/// A handle to a running registry, which stops when the handle is dropped.
#[derive(Debug)]
pub struct Registry {
    server: Arc<Server>,
    task: JoinHandle<()>,
    cancel_on_drop: DropGuard,
}

#[derive(Debug)]
struct Server {
    images: Images,
    recorder: Recorder,
    socket: PathBuf,
    cancel: CancellationToken,
    /// Conditions that currently block image pulls, keyed by image or machine name.
    problems: Mutex<BTreeMap<String, String>>,
}

impl Registry {
    /// Starts the registry and keeps a tunnel open to each running machine. `logins` and `sockets`
    /// are the directories for SSH configurations and control sockets, and need not exist yet.
    pub fn start(
        images: &Images,
        machines: impl IntoIterator<Item = impl AsRef<str>>,
        logins: &Path,
        sockets: &Path,
        recorder: &Recorder,
    ) -> Self {
        let machines: Vec<Ssh> = machines
            .into_iter()
            .map(|machine| Ssh::new(machine.as_ref(), logins, sockets))
            .collect();
        let cancel = CancellationToken::new();
        let server = Arc::new(Server {
            images: images.clone(),
            recorder: recorder.clone(),
            socket: sockets.join(SOCKET),
            cancel: cancel.clone(),
            problems: Mutex::default(),
        });
        let running = Arc::clone(&server);
        let task = tokio::spawn(async move {
            let tunnels = machines.iter().map(|machine| running.tunnel(machine));
            join(running.listen(), join_all(tunnels)).await;
        });
        Self {
            server,
            task,
            cancel_on_drop: cancel.drop_guard(),
        }
    }

    /// Returns a condition that is currently blocking an image pull, if there is one.
    pub fn problem(&self) -> Option<String> {
        self.server.problems().values().next().cloned()
    }

    /// Stops the registry and waits for its child processes to exit.
    pub async fn stop(self) {
        drop(self.cancel_on_drop);
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "the registry task failed");
        }
    }
}

impl Server {
    async fn listen(self: &Arc<Self>) {
        let mut connections = JoinSet::new();
        let accepting = async {
            let listener = self.bind().await?;
            loop {
                let (stream, _) = listener.accept().await?;
                connections.spawn(Arc::clone(self).serve(stream));
                while connections.try_join_next().is_some() {}
            }
        };
        let result: Option<std::io::Result<()>> = self.cancel.run_until_cancelled(accepting).await;
        if let Some(Err(error)) = result {
            let socket = self.socket.display();
            self.report(SOCKET, format!("cannot serve images at {socket}: {error}"));
        }
        while connections.join_next().await.is_some() {}
    }

    async fn bind(&self) -> std::io::Result<UnixListener> {
        while self
            .socket
            .parent()
            .is_some_and(|directory| !directory.exists())
        {
            sleep(RETRY_DELAY).await;
        }
        match UnixStream::connect(&self.socket).await {
            // Remove a stale socket left by an earlier run on this cluster.
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionRefused => {
                std::fs::remove_file(&self.socket)?;
            }
            Ok(_) | Err(_) => {}
        }
        UnixListener::bind(&self.socket)
    }

    /// Keeps a machine's port forwarded, reconnecting after reboots and pauses.
    async fn tunnel(&self, ssh: &Ssh) {
        let machine = ssh.machine();
        let mut refused_since = None;
        while self
            .cancel
            .run_until_cancelled(sleep(RETRY_DELAY))
            .await
            .is_some()
        {
            if !ssh.is_configured() {
                continue;
            }
            let forward = ssh.forward(PORT, &self.socket).run_async(&self.cancel);
            let Some(error) = forward
                .await
                .err()
                .filter(|error| error.mentions("forwarding"))
            else {
                refused_since = None;
                continue;
            };
            if refused_since.get_or_insert_with(Instant::now).elapsed()
                > FORWARDING_TIMEOUT * timeout_multiplier()
            {
                self.report(machine, format!("{machine} cannot pull images: {error}"));
            }
        }
    }

    async fn serve(self: Arc<Self>, mut stream: UnixStream) {
        let served = async {
            let request = self.cancel.run_until_cancelled(Request::read(&mut stream));
            let Some(request) = request.await.transpose()? else {
                return Ok(());
            };
            let response = self.respond(&request.resource).await?;
            response.send(stream, request.wants_body).await
        };
        if let Err(error) = served.await {
            tracing::debug!(%error, "cannot serve a registry request");
        }
    }

    async fn respond(&self, resource: &RegistryResource) -> std::io::Result<Response> {
        let digest = match resource {
            RegistryResource::Unknown => return Ok(Response::not_found()),
            RegistryResource::Blob(digest) => digest.clone(),
            RegistryResource::Manifest(name) => match self.pull(name).await {
                Ok(digest) => digest,
                Err(problem) => return Ok(Response::failed(&problem)),
            },
        };
        match self.images.file(&digest) {
            Some(file) if matches!(resource, RegistryResource::Blob(_)) => {
                Response::blob(&file, &digest)
            }
            Some(file) => Response::manifest(&file, &digest),
            None => {
                let problem = format!("the image content {digest} was deleted from the cache");
                self.report(&digest, problem.clone());
                Ok(Response::failed(&problem))
            }
        }
    }

    /// Fetches an image into the cache if necessary, and returns its digest or an error message.
    async fn pull(&self, name: &ImageName) -> Result<String, String> {
        // containerd requests the components of an image by digest.
        if let Some(digest) = self.images.part(name) {
            return Ok(digest);
        }
        let key = name.to_string();
        let waiting = format!("the image {name} is still being downloaded");
        self.problems().entry(key.clone()).or_insert(waiting);
        let pulled = self.images.pull(name, &self.cancel).await;
        let pulled = pulled.map_err(|error| error.to_string());
        match &pulled {
            Ok(_) => drop(self.problems().remove(&key)),
            Err(_) if self.cancel.is_cancelled() => {}
            Err(problem) => self.report(&key, problem.clone()),
        }
        pulled
    }

    /// Records a problem and notifies the user. Repeats are suppressed, because containerd retries.
    fn report(&self, key: &str, problem: String) {
        let previous = self.problems().insert(key.to_owned(), problem.clone());
        if previous.as_ref() != Some(&problem) {
            self.recorder.notice(problem);
        }
    }

    fn problems(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.problems.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
