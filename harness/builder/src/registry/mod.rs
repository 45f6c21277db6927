//! The registry that machines pull all images from. It is read-only, and serves [`Images`].
//!
//! It listens on a socket that only the user can open. ssh forwards a port on the loopback
//! interface of each machine to it, so it works with every provider, and no network fault cuts it
//! off. docs/decisions/0035-images.md has the reasons.

mod protocol;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures::future::{join, join_all};
use protocol::{Answer, RegistryResource, Request};
use quorate_model::ImageName;
use quorate_model::record::Recorder;
use quorate_model::slowness::slowness;
use quorate_providers::artifact::images::Images;
use quorate_remote::ssh::Ssh;
use tokio::net::{UnixListener, UnixStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The port of the registry on every machine. It is above those that Linux and Kubernetes assign.
pub(crate) const PORT: u16 = 61500;
/// The name of the socket. No machine can have this name.
const SOCKET: &str = ".registry";
/// The pause before the next attempt to connect to a machine.
const RETRY: Duration = Duration::from_millis(500);
/// How long a machine may refuse to forward the port. It does so until it notices that an earlier
/// connection has ended.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(20);

/// A registry that is running. It stops when it is dropped.
#[derive(Debug)]
pub struct Registry {
    server: Arc<Server>,
    task: JoinHandle<()>,
    stops: DropGuard,
}

#[derive(Debug)]
struct Server {
    images: Images,
    recorder: Recorder,
    socket: PathBuf,
    cancel: CancellationToken,
    /// What keeps machines from getting images now, by the name of the image or the machine.
    problems: Mutex<BTreeMap<String, String>>,
}

impl Registry {
    /// Serves images to machines, whenever they are running. `logins` and `sockets` are the directories
    /// of their ssh connections, which may not exist yet.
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
            stops: cancel.drop_guard(),
        }
    }

    /// Why a machine has not got an image that it asked for, if that is so.
    pub fn problem(&self) -> Option<String> {
        self.server.problems().values().next().cloned()
    }

    /// Stops, and waits until all its programs have ended.
    pub async fn stop(self) {
        drop(self.stops);
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "the registry ended early");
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
        let ended: Option<std::io::Result<()>> = self.cancel.run_until_cancelled(accepting).await;
        if let Some(Err(error)) = ended {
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
            sleep(RETRY).await;
        }
        match UnixStream::connect(&self.socket).await {
            // An earlier run on this cluster has left it.
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionRefused => {
                std::fs::remove_file(&self.socket)?;
            }
            Ok(_) | Err(_) => {}
        }
        UnixListener::bind(&self.socket)
    }

    /// Keeps the port of a machine forwarded, across restarts and pauses.
    async fn tunnel(&self, ssh: &Ssh) {
        let machine = ssh.machine();
        let mut refused_since = None;
        while self
            .cancel
            .run_until_cancelled(sleep(RETRY))
            .await
            .is_some()
        {
            if !ssh.is_configured() {
                continue;
            }
            let forward = ssh.forward(PORT, &self.socket).run_async(&self.cancel);
            let Some(error) = forward.await.err().filter(|it| it.mentions("forwarding")) else {
                refused_since = None;
                continue;
            };
            if refused_since.get_or_insert_with(Instant::now).elapsed()
                > FORWARDING_TIMEOUT * slowness()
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
            let answer = self.answer(&request.wanted).await?;
            answer.send(stream, request.wants_body).await
        };
        if let Err(error) = served.await {
            tracing::debug!(%error, "a machine has not got its answer from the registry");
        }
    }

    async fn answer(&self, wanted: &RegistryResource) -> std::io::Result<Answer> {
        let digest = match wanted {
            RegistryResource::Unknown => return Ok(Answer::not_found()),
            RegistryResource::Blob(digest) => digest.clone(),
            RegistryResource::Manifest(name) => match self.pull(name).await {
                Ok(digest) => digest,
                Err(problem) => return Ok(Answer::failed(&problem)),
            },
        };
        match self.images.file(&digest) {
            Some(file) if matches!(wanted, RegistryResource::Blob(_)) => {
                Answer::blob(&file, &digest)
            }
            Some(file) => Answer::manifest(&file, &digest),
            None => {
                let problem = format!("{digest} of an image was deleted from the cache");
                self.report(&digest, problem.clone());
                Ok(Answer::failed(&problem))
            }
        }
    }

    /// The digest of an image, or why there is none.
    async fn pull(&self, name: &ImageName) -> Result<String, String> {
        // A machine asks for the parts of an image by their digests.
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

    /// Notes a problem, and tells the user unless it is known: machines keep trying.
    fn report(&self, about: &str, problem: String) {
        let before = self.problems().insert(about.to_owned(), problem.clone());
        if before.as_ref() != Some(&problem) {
            self.recorder.notice(problem);
        }
    }

    fn problems(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.problems.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
