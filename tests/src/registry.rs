//! A local image registry that replaces all remote ones in tests, and helpers that build images
//! from the host's binaries. Requires `docker-registry`, `skopeo` and `busybox`.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use duct::{Handle, cmd};
use serde_json::json;
use tempfile::TempDir;

/// The environment variable that redirects all image pulls to one registry.
pub const MIRROR: &str = "QUORATE_REGISTRY_MIRROR";
/// How long the registry may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A `docker-registry` process on the loopback interface. Stopped on drop.
#[derive(Debug)]
pub struct Registry {
    address: String,
    process: Handle,
    directory: TempDir,
}

impl Registry {
    /// Starts an empty registry.
    pub fn start() -> Self {
        Self::start_with(&json!(null))
    }

    /// Starts an empty registry that requires the user `ada` and the password `secret`.
    pub fn start_private() -> Self {
        let path = crate::fixture("images/htpasswd");
        Self::start_with(&json!({ "htpasswd": { "realm": "test", "path": path } }))
    }

    fn start_with(auth: &serde_json::Value) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let free = TcpListener::bind("127.0.0.1:0").unwrap().local_addr();
        let address = free.unwrap().to_string();
        let mut config = json!({
            "version": "0.1",
            "storage": { "filesystem": { "rootdirectory": directory.path().join("data") } },
            "http": { "addr": address },
        });
        if !auth.is_null() {
            config["auth"] = auth.clone();
        }
        let file = directory.path().join("config.yml");
        std::fs::write(&file, config.to_string()).unwrap();
        let process = cmd!(
            "setpriv",
            "--pdeathsig",
            "KILL",
            "docker-registry",
            "serve",
            file
        )
        .stderr_to_stdout()
        .stdout_path(directory.path().join("log"))
        .unchecked()
        .start()
        .unwrap();
        let registry = Self {
            address,
            process,
            directory,
        };
        let started = Instant::now();
        while !registry.log().contains("listening on") {
            let is_running = registry.process.try_wait().unwrap().is_none();
            assert!(
                is_running && started.elapsed() < START_TIMEOUT,
                "{}",
                registry.log()
            );
            std::thread::sleep(crate::POLL);
        }
        registry
    }

    /// The value of [`MIRROR`] for this registry.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Pushes an image archive and returns its digest.
    ///
    /// `name` omits the registry host. For example, push `a/b:1` to serve `ghcr.io/a/b:1`, or
    /// `library/busybox:latest` to serve `busybox`.
    pub fn push(&self, archive: &Path, name: &str) -> String {
        self.push_with(archive, name, &[])
    }

    /// Like [`Self::push`], with extra options for `skopeo copy`.
    pub fn push_with(&self, archive: &Path, name: &str, options: &[&str]) -> String {
        let digest = self.directory.path().join("digest");
        let file = format!("--digestfile={}", digest.display());
        let from = format!("docker-archive:{}", archive.display());
        let to = format!("docker://{}/{name}", self.address);
        let args = ["copy", "--quiet", "--dest-tls-verify=false", &file];
        cmd("skopeo", [&args, options, &[&from, &to]].concat())
            .run()
            .unwrap();
        std::fs::read_to_string(digest).unwrap()
    }

    /// Pushes a [`busybox`] image that serves `hello`, and returns its digest.
    pub fn push_busybox(&self, name: &str) -> String {
        self.push(&busybox(self.directory.path(), name, "hello"), name)
    }

    /// Returns the number of blobs (layers and image configurations) downloaded so far.
    pub fn downloads(&self) -> usize {
        let is_download = |line: &&str| line.contains("\"GET /v2/") && line.contains("/blobs/");
        self.log().lines().filter(is_download).count()
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("log")).unwrap()
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Writes `busybox.tar`, a `docker save` archive, to `directory`. The image contains BusyBox and
/// serves `page` over HTTP on port 8080.
pub fn busybox(directory: &Path, name: &str, page: &str) -> PathBuf {
    build(directory, &[name, page, "httpd -f -p 8080 -h /www"])
}

/// Like [`busybox`], but the image runs `command` and includes extra binaries from the host. Each
/// entry of `programs` has the form `NAME-IN-IMAGE=HOST-PROGRAM`.
pub fn image(directory: &Path, name: &str, command: &str, programs: &[&str]) -> PathBuf {
    build(directory, &[&[name, "", command], programs].concat())
}

fn build(directory: &Path, args: &[&str]) -> PathBuf {
    let archive = directory.join("busybox.tar");
    let path = archive.display().to_string();
    let script = ["-c", include_str!("busybox.sh"), "busybox.sh", &path];
    cmd("bash", [&script, args].concat()).run().unwrap();
    archive
}
