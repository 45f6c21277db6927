//! Executes provisioning steps with a timeout, records their progress, and saves their scripts and
//! configuration files as artifacts. The steps themselves are in [`crate::provision`].

use std::fs::File;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_model::event::{FileRole, Phase, Verdict};
use quorate_model::problem::Error;
use quorate_model::record::{Recorder, Span, SpanOf};
use quorate_model::{API_PORT, Cluster, Machine, paths, secret};
use quorate_providers::artifact::NodeImage;
use quorate_remote::access::Access;
use quorate_remote::fleet::Fleet;
use quorate_remote::process::Command;
use tokio_util::sync::CancellationToken;

use crate::balancer::Balancer;
use crate::recipe::Recipe;

/// The state shared by all provisioning steps.
#[derive(Debug)]
pub struct Provisioner {
    /// The cluster to build.
    pub cluster: Cluster,
    /// The software and settings to install.
    pub recipe: Recipe,
    /// The rendered load balancer configuration.
    pub balancer: Balancer,
    /// SSH connections and power control for the machines.
    pub fleet: Arc<Fleet>,
    /// Whether the machines are containers, which share the host's kernel.
    pub in_containers: bool,
    /// The node image that the machines boot from.
    pub image: NodeImage,
    /// Stores the cluster's credentials and creates API clients.
    pub access: Access,
    /// The secrets that nodes need to join the cluster.
    pub secrets: Secrets,
    /// Records progress events.
    pub recorder: Recorder,
    /// Cancels provisioning when the run is interrupted.
    pub cancel: CancellationToken,
    /// The run's directory.
    pub directory: PathBuf,
}

/// The secrets that `kubeadm init` and `kubeadm join` share.
#[derive(Debug)]
pub struct Secrets {
    /// The kubeadm bootstrap token: six characters, a dot, and sixteen characters.
    pub(super) token: String,
    /// The key that encrypts the uploaded control plane certificates: 32 hex-encoded bytes.
    pub(super) certificate_key: String,
}

impl Secrets {
    /// Generates secrets for one cluster, and registers them for masking in all output.
    pub fn random() -> Self {
        const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyz0123456789";
        let token = format!("{}.{}", random(LETTERS, 6), random(LETTERS, 16));
        let certificate_key = random(b"0123456789abcdef", 64);
        secret::remember(&token);
        secret::remember(&certificate_key);
        Self {
            token,
            certificate_key,
        }
    }
}

/// The result of a provisioning operation.
pub(super) type Result<T = ()> = std::result::Result<T, Error>;

impl Provisioner {
    /// Returns the master that runs `kubeadm init`.
    pub(super) fn first_master(&self) -> &Machine {
        self.cluster
            .masters()
            .next()
            .expect("a valid topology has a master")
    }

    /// Returns the control plane endpoint that nodes connect to.
    pub(super) fn api_address(&self) -> SocketAddrV4 {
        if self.cluster.has_local_balancers() {
            return SocketAddrV4::new(Ipv4Addr::LOCALHOST, API_PORT);
        }
        let balancer = self
            .cluster
            .balancers()
            .next()
            .expect("a valid topology has a balancer");
        let port = self.balancer.port;
        SocketAddrV4::new(self.cluster.virtual_ip.unwrap_or(balancer.ip), port)
    }

    /// Runs `work` as a recorded step. `timeout` is extended on slow hosts.
    ///
    /// `title` must be an imperative phrase, because errors read "cannot TITLE on MACHINE".
    pub(super) async fn step<T, F: Future<Output = Result<T>>>(
        &self,
        title: &str,
        machine: Option<&Machine>,
        timeout: Duration,
        work: impl FnOnce(Arc<Span>) -> F,
    ) -> Result<T> {
        let of = machine.map_or(SpanOf::Nothing, |machine| {
            SpanOf::Machine(machine.name.clone())
        });
        self.step_of(title, of, timeout, work).await
    }

    /// Like [`Self::step`], but attributes the step to any [`SpanOf`] instead of a machine.
    pub(super) async fn step_of<T, F: Future<Output = Result<T>>>(
        &self,
        title: &str,
        of: SpanOf,
        timeout: Duration,
        work: impl FnOnce(Arc<Span>) -> F,
    ) -> Result<T> {
        let place = match &of {
            SpanOf::Machine(machine) => format!(" on {machine}"),
            _ => String::new(),
        };
        let timeout = self.fleet.timeout(timeout);
        let span = Arc::new(
            self.recorder
                .span_about(Phase::BringUp, title.to_owned(), of),
        );
        let bounded = tokio::time::timeout(timeout, work(Arc::clone(&span)));
        let result = match self.cancel.run_until_cancelled(bounded).await {
            Some(result) => result.unwrap_or_else(|_| Err(span.overdue(timeout).into())),
            None => Err("interrupted".into()),
        };
        let verdict = match &result {
            Ok(_) => Verdict::Passed,
            Err(_) if self.cancel.is_cancelled() => Verdict::Interrupted,
            Err(_) => Verdict::Error,
        };
        span.end(verdict, result.as_ref().err().map(ToString::to_string));

        result.map_err(|error| format!("cannot {title}{place}: {error}").into())
    }

    /// Runs a script on a machine and returns its stdout. The output is also logged to
    /// `logs/MACHINE/NAME.log` in the run directory.
    pub(super) async fn script(
        &self,
        machine: &Machine,
        name: &str,
        script: &str,
        args: &[&str],
    ) -> Result<String> {
        self.save_artifact(machine, &format!("{name}.sh"), script)?;
        self.logged(
            machine,
            name,
            self.fleet.ssh(&machine.name)?.script(script, args),
        )
        .await
    }

    /// Reads a file on a machine.
    pub(super) async fn read(&self, machine: &Machine, path: &str) -> Result<String> {
        let read = self.fleet.ssh(&machine.name)?.command(["cat", path]);
        Ok(read
            .label(format!("reading {path} on {}", machine.name))
            .output()
            .await?
            .stdout)
    }

    /// Writes a file on a machine, and saves a copy as an artifact.
    pub(super) async fn upload(
        &self,
        machine: &Machine,
        path: &str,
        mode: &str,
        content: &str,
    ) -> Result {
        let name = path.rsplit('/').next().unwrap_or(path);
        self.save_artifact(machine, name, content)?;
        self.write(machine, path, mode, content).await
    }

    /// Writes a file on a machine without saving a copy. Use this for keys and other secrets.
    pub(super) async fn write(
        &self,
        machine: &Machine,
        path: &str,
        mode: &str,
        content: &str,
    ) -> Result {
        let install = self.fleet.ssh(&machine.name)?.command([
            "install",
            "-D",
            "-m",
            mode,
            "/dev/stdin",
            path,
        ]);
        install
            .stdin(content)
            .label(format!("writing {path} on {}", machine.name))
            .output()
            .await?;
        Ok(())
    }

    /// Runs a command and logs its output. Only the enclosing step's timeout applies.
    pub(super) async fn logged(
        &self,
        machine: &Machine,
        name: &str,
        command: Command,
    ) -> Result<String> {
        let log = format!("logs/{}/{name}.log", machine.name);
        self.recorder
            .log_file(&log, FileRole::Log, Some(&machine.name));
        let command = command
            .label(format!("{name}.sh on {}", machine.name))
            .timeout(Duration::MAX);
        Ok(command.log(self.directory.join(log)).output().await?.stdout)
    }

    /// Saves a file as an artifact. Secrets are masked, because artifacts may be shared while the
    /// cluster is still running.
    fn save_artifact(&self, machine: &Machine, name: &str, content: &str) -> Result {
        let relative = format!("rendered/{}/{name}", machine.name);
        let content = secret::mask(content);
        self.recorder
            .config_file(&relative, Some(&machine.name), &content);
        save(&self.directory.join(relative), &content)
    }
}

/// Writes a file on the host with mode 0600, creating its parent directories.
pub(super) fn save(path: &Path, content: &str) -> Result {
    let write = || {
        std::fs::create_dir_all(path.parent().unwrap_or(path))?;
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(path)?;
        file.write_all(content.as_bytes())
    };
    write().map_err(|error| {
        format!(
            "cannot write {}: {}",
            path.display(),
            paths::explain(&error)
        )
        .into()
    })
}

fn random(alphabet: &[u8], length: usize) -> String {
    use rand::seq::IndexedRandom;
    let mut generator = rand::rng();
    (0..length)
        .filter_map(|_| alphabet.choose(&mut generator))
        .map(|byte| char::from(*byte))
        .collect()
}

#[cfg(test)]
mod tests {
    use quorate_model::event::EventKind;

    use crate::kubeadm::config;
    use crate::testing;

    #[test]
    fn save_artifact_masks_secrets() {
        let directory = tempfile::tempdir().unwrap();
        let mut provisioner = testing::provisioner("stacked-3", "1.31.0");
        provisioner.directory = directory.path().to_owned();
        let mut recorded = provisioner.recorder.follow();
        let machine = provisioner.cluster.masters().next().unwrap();
        let config = config::init(&provisioner, machine, "systemd").unwrap();
        provisioner
            .save_artifact(machine, "kubeadm.yaml", &config)
            .unwrap();
        let kept = std::fs::read_to_string(directory.path().join("rendered/master1/kubeadm.yaml"))
            .unwrap();
        assert!(
            kept.contains("token: (secret)\n") && kept.contains("certificateKey: (secret)\n"),
            "{kept}"
        );
        assert_eq!(kept.lines().count(), config.lines().count());
        let EventKind::File { text, .. } = recorded.try_recv().unwrap().kind else {
            panic!("no file")
        };
        assert_eq!(text, Some(kept));
    }
}
