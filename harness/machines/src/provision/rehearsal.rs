//! Lets the programs of Kubernetes check the user's kubeadm settings on this host, before machines
//! start. Only they know the fields, flags and feature gates of their release.
//!
//! Most of them have no mode for that. So each gets a mistake that it notices after it has checked
//! its settings, and before it does anything else. It runs without and with the user's settings: if
//! it complains about something else then, it is about them.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use futures::future::try_join;
use minijinja::context;
use tempfile::TempDir;

use super::context::{Result, save};
use super::documents;
use crate::artifact::{NodeImage, Programs};
use crate::model::{Kubeadm, Program, Release, Role, WrittenSetting};
use crate::problem::Problem;
use crate::process::{Command, ProcessError};
use crate::template::render;

/// The programs, and the arguments with which they stop in time. Nothing can be in `/dev/null/`.
const CALLS: [(Program, &str); 8] = [
    (Program::Kubeadm, "config validate --config=kubeadm.yaml"),
    (
        Program::Kubeadm,
        "init phase control-plane all --dry-run --config=kubeadm.yaml",
    ),
    (
        Program::Kubeadm,
        "init phase etcd local --dry-run --config=kubeadm.yaml",
    ),
    // It lacks `--etcd-servers`.
    (
        Program::ApiServer,
        "--advertise-address=192.0.2.1 --tls-cert-file=/dev/null --tls-private-key-file=/dev/null \
         --service-account-issuer=rehearsal --service-account-key-file=../sa.pub \
         --service-account-signing-key-file=../sa.key",
    ),
    (
        Program::ControllerManager,
        "--secure-port=0 --kubeconfig=/dev/null/stop",
    ),
    (
        Program::Scheduler,
        "--secure-port=0 --kubeconfig=/dev/null/stop",
    ),
    (
        Program::Kubelet,
        "--config=KubeletConfiguration.json --root-dir=kubelet --lock-file=/dev/null/stop \
         --tls-cert-file=/dev/null --tls-private-key-file=/dev/null",
    ),
    (
        Program::Proxy,
        "--config=KubeProxyConfiguration.json --write-config-to=/dev/null",
    ),
];

/// Flags that name files or folders on the machines.
const NOT_HERE: [&str; 5] = [
    "audit-policy-file",
    "audit-log-path",
    "encryption-provider-config",
    "admission-control-config-file",
    "config",
];

/// Fails if a release of Kubernetes that the cluster will run refuses one of the user's settings.
pub async fn rehearse(user: &Kubeadm, image: &NodeImage) -> Result {
    rehearse_with(user, &image.software.kubernetes.programs).await?;
    match &image.upgrade {
        Some(programs) => rehearse_with(user, programs).await,
        None => Ok(()),
    }
}

async fn rehearse_with(user: &Kubeadm, programs: &Programs) -> Result {
    let version = &programs.version;
    let bin = programs
        .folder
        .as_ref()
        .ok_or("the programs of Kubernetes are not on this host")?;
    let release = Release::of(version).ok_or_else(|| Release::unsupported(version))?;
    if release.kubeadm_api == "v1beta2" && !user.patches.is_empty() {
        let setting = culprit(user, Program::Kubeadm, "patch")?;
        let problem = format!("{}: Kubernetes {version} has no `patches`", setting.place);
        return Err(Problem::new(problem, "remove them, or use a newer Kubernetes").into());
    }
    let folder = TempDir::new()?;
    let own = render(
        include_str!("rehearsal.yaml"),
        context! { version => version.to_string() },
    )?;
    let keys = Command::new(bin.join("kubeadm")).args(["init", "phase", "certs", "sa"]);
    keys.arg("--cert-dir").arg(folder.path()).output().await?;
    let nothing = Kubeadm::default();
    let without = Stage::new(bin, folder.path().join("without"), &own, &nothing, release)?;
    let with = Stage::new(bin, folder.path().join("with"), &own, user, release)?;
    for (program, arguments, role) in calls(user) {
        let (usual, complaint) = try_join(
            without.complaint(program, arguments, role),
            with.complaint(program, arguments, role),
        )
        .await?;
        if let Some(complaint) = complaint.filter(|it| Some(it) != usual.as_ref()) {
            let complaint = complaint.replace(&format!("{}, ", usual.unwrap_or("\0".into())), "");
            let place = &culprit(user, program, &complaint)?.place;
            let problem = format!("{place}: {program} {version} refuses this: {complaint}");
            let fix = "correct or remove the setting, or choose the release that it was written \
                       for with `kubernetes.version`";
            return Err(Problem::new(problem, fix).into());
        }
    }
    Ok(())
}

/// The calls that have something to check.
fn calls(user: &Kubeadm) -> Vec<(Program, &'static str, Role)> {
    let mut calls = Vec::new();
    for (program, arguments) in CALLS {
        let is_needed = match program {
            Program::Kubeadm => !arguments.contains("--dry-run") || !user.patches.is_empty(),
            _ => user.settings.iter().any(|it| it.program == program),
        };
        if is_needed {
            calls.push((program, arguments, Role::Master));
        }
        if program == Program::Kubelet && !user.workers.is_null() {
            calls.push((program, arguments, Role::Worker));
        }
    }
    calls
}

/// A folder with the files for one set of settings.
struct Stage<'a> {
    /// The folder of the programs.
    bin: &'a Path,
    folder: PathBuf,
    user: &'a Kubeadm,
}

impl<'a> Stage<'a> {
    fn new(
        bin: &'a Path,
        folder: PathBuf,
        own: &str,
        user: &'a Kubeadm,
        release: &Release,
    ) -> Result<Self> {
        let documents = documents::merged(own, user, Role::Master, "patches")?;
        for document in &documents {
            let kind = document["kind"].as_str().unwrap_or_default();
            save(&folder.join(format!("{kind}.json")), &document.to_string())?;
        }
        save(
            &folder.join("kubeadm.yaml"),
            &documents::text(documents, release)?,
        )?;
        for patch in &user.patches {
            save(&folder.join("patches").join(&patch.path), &patch.content)?;
        }
        Ok(Self { bin, folder, user })
    }

    /// The error that a program ends with.
    async fn complaint(
        &self,
        program: Program,
        arguments: &str,
        role: Role,
    ) -> Result<Option<String>> {
        let flags = self.user.flags(program, role);
        let flags = flags.filter(|(name, _)| !NOT_HERE.contains(name) && !name.starts_with("log-"));
        let lines = Arc::new(Mutex::new(Vec::new()));
        let collected = Arc::clone(&lines);
        let command = Command::new(self.bin.join(program.as_str()))
            .args(flags.map(|(name, value)| format!("--{name}={value}")))
            // They come last, so that no flag of the user's overrides them.
            .args(arguments.split_whitespace())
            .env("KUBEADM_INIT_DRYRUN_DIR", &self.folder)
            .dir(&self.folder)
            .on_line(move |line| {
                let mut lines = collected.lock().unwrap_or_else(PoisonError::into_inner);
                lines.push(line.to_owned());
            });
        match command.output().await {
            Ok(_) => Ok(None),
            Err(ProcessError::Status { .. }) => {
                let lines = lines.lock().unwrap_or_else(PoisonError::into_inner);
                Ok(last_words(&lines))
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// The error in the output of a program, without the time and the other parts that change.
fn last_words(lines: &[String]) -> Option<String> {
    let starts = ["\"command failed\" err=", "Error: ", "error: ", "panic: "];
    let start = |line: &'_ str| {
        let fatal = line.split_once("] ").filter(|_| line.starts_with('F'));
        let marked = starts.iter().find_map(|start| {
            let (before, error) = line.split_once(start)?;
            (before.is_empty() || start.starts_with('"')).then_some(error)
        });
        marked.or(fatal.map(|it| it.1)).map(str::to_owned)
    };
    let is_text = |line: &&String| !line.trim().is_empty() && !line.starts_with("To see the stack");
    let Some((at, first)) = (0..).zip(lines).find_map(|(at, it)| Some((at, start(it)?))) else {
        // kubeadm before 1.34 prints its errors without a mark.
        return lines.iter().rfind(is_text).cloned();
    };
    let error = match first.as_str() {
        "<" => lines.get(at + 1)?.trim().to_owned(),
        first if first.ends_with(':') => {
            let rest = lines[at + 1..]
                .iter()
                .rfind(is_text)
                .map_or("", String::as_str);
            format!("{first} {}", rest.trim_start_matches([':', ' ']))
        }
        quoted => serde_json::from_str(quoted).unwrap_or(first),
    };
    Some(error)
}

/// The setting that has the most words in common with a complaint.
fn culprit<'a>(user: &'a Kubeadm, program: Program, complaint: &str) -> Result<&'a WrittenSetting> {
    let words = |text: &str| -> HashSet<String> {
        let words = text.split(|it: char| !it.is_alphanumeric() && it != '-');
        words
            .map(|it| it.trim_matches('-').to_lowercase())
            .collect()
    };
    let mentioned = words(complaint);
    let in_common = |setting: &&WrittenSetting| -> usize {
        let own = words(&setting.words);
        own.intersection(&mentioned).map(String::len).sum()
    };
    let settings = user.settings.iter().rev();
    let read = settings.filter(|it| program == Program::Kubeadm || it.program == program);
    read.max_by_key(in_common)
        .ok_or_else(|| format!("{program} refuses its settings: {complaint}").into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::provision::testing;

    #[test]
    fn the_error_of_a_program_is_found_in_its_output() {
        for (output, error) in [
            (
                "I1226 1 a.go:1] hello\nE1226 2 run.go:72] \"command failed\" err=\"no \\\"Foo\\\"\"",
                "no \"Foo\"",
            ),
            (
                "E1226 2 run.go:72] \"command failed\" err=<\n\tbad labels\n\tmore\n >",
                "bad labels",
            ),
            (
                "Usage:\n  --v  error: none\nError: unknown flag: --foo",
                "unknown flag: --foo",
            ),
            (
                "Flag --a is old\nF1226 3 server.go:269] no lock\ngoroutine 1 [running]:",
                "no lock",
            ),
            (
                "error: bad patch:\n[]\n: no path\nTo see the stack trace",
                "bad patch: no path",
            ),
            (
                "unknown field \"a\"\nTo see the stack trace",
                "unknown field \"a\"",
            ),
            (
                "panic: no such gate\n\ngoroutine 1 [running]:",
                "no such gate",
            ),
        ] {
            let lines: Vec<String> = output.lines().map(str::to_owned).collect();
            assert_eq!(last_words(&lines).as_deref(), Some(error));
        }
    }

    #[test]
    fn a_complaint_points_at_its_setting() {
        let user = testing::with_settings("stacked-3", "1.34.3")
            .recipe
            .kubernetes
            .kubeadm;
        for (program, complaint, written) in [
            (
                Program::Etcd,
                "unknown flag: --election-timeout",
                "election-timeout",
            ),
            (Program::Kubeadm, "unknown field \"maxPods\"", "maxPods"),
            (
                Program::Kubelet,
                "shutdownGracePeriod {-1s} must be",
                "shutdownGracePeriod",
            ),
        ] {
            assert_eq!(
                culprit(&user, program, complaint).unwrap().place.text(),
                written
            );
        }
    }
}
