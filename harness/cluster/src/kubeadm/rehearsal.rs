//! Lets the programs of Kubernetes check the user's kubeadm settings on this host, before machines
//! start. Only they know the fields, flags and feature gates of their release.
//!
//! Most of them have no mode for that. So each gets a mistake that it notices after it has checked
//! its settings, and before it does anything else. It runs without and with the user's settings: if
//! it complains about something else then, it is about them.

use std::collections::HashSet;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use futures::future::try_join;
use minijinja::context;
use quorate_machines::artifact::{NodeImage, Programs};
use quorate_machines::process::{Command, ProcessError};
use quorate_machines::template::render;
use quorate_model::problem::Problem;
use quorate_model::source::Place;
use quorate_model::{Kubeadm, Program, Release, Role, WrittenSetting};
use serde_json::Value as Json;
use tempfile::TempDir;

use super::documents;
use crate::provisioner::{Result, save};

/// The programs, and the arguments with which they stop in time. Nothing can be in `/dev/null/`.
const CALLS: [(Program, &str); 9] = [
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
    (Program::ApiServer, LOAD_FILES),
    (
        Program::ControllerManager,
        "--secure-port=0 --kubeconfig=/dev/null/stop",
    ),
    (
        Program::Scheduler,
        "--secure-port=0 --kubeconfig=/dev/null/stop --write-config-to=/dev/null",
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

/// With these, the API server loads its files and admission plugins, and then lacks its reconciler.
/// It needs a port for that, but serves nothing.
const LOAD_FILES: &str = "--advertise-address=192.0.2.1 --bind-address=127.0.0.2 --secure-port=PORT \
    --cert-dir=certificates --etcd-servers=unix:///dev/null/stop --audit-log-path=- \
    --service-account-issuer=rehearsal --service-account-key-file=../sa.pub \
    --service-account-signing-key-file=../sa.key --endpoint-reconciler-type=stop";

/// The length of the shortest encryption key in base64.
const SHORTEST_KEY: usize = 24;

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
        let place = &culprit(user, Program::Kubeadm, "patch")?.place;
        let problem = format!("{place}: Kubernetes {version} has no `patches`");
        return Err(Problem::new(problem, "remove them, or use a newer Kubernetes").into());
    }
    let folder = TempDir::new()?;
    let own = render(
        include_str!("rehearsal.yaml"),
        context! { version => version.to_string() },
    )?;
    let keys = Command::new(bin.join("kubeadm")).args(["init", "phase", "certs", "sa"]);
    // kubeadm would ask the internet for the newest release, and not all have a flag against that.
    let keys = keys.env("HTTPS_PROXY", "127.0.0.1:1");
    keys.arg("--cert-dir").arg(folder.path()).output().await?;
    let nothing = Kubeadm::default();
    let without = Stage::new(bin, folder.path().join("without"), &own, &nothing, release)?;
    let with = Stage::new(bin, folder.path().join("with"), &own, user, release)?;
    for (program, arguments, role) in calls(user, release) {
        let (usual, complaint) = try_join(
            without.complaint(program, arguments, role),
            with.complaint(program, arguments, role),
        )
        .await?;
        if let Some(complaint) = complaint.filter(|it| Some(it) != usual.as_ref()) {
            let file = with.blame(program, arguments, role, &complaint).await?;
            let complaint = complaint.replace(&format!("{}, ", usual.unwrap_or("\0".into())), "");
            let place = match file {
                Some(place) => place,
                None => &culprit(user, program, &complaint)?.place,
            };
            let complaint = without_keys(&complaint, user);
            let problem = format!("{place}: {program} {version} refuses this: {complaint}");
            let fix = "correct or remove the setting, or choose the release that it was written \
                       for with `kubernetes.version`";
            return Err(Problem::new(problem, fix).into());
        }
    }
    Ok(())
}

/// The calls that have something to check.
fn calls(user: &Kubeadm, release: &Release) -> Vec<(Program, &'static str, Role)> {
    let mut calls = Vec::new();
    for (program, arguments) in CALLS {
        let is_needed = match program {
            Program::Kubeadm => !arguments.contains("--dry-run") || !user.patches.is_empty(),
            // The API server of Kubernetes 1.20 would wait for etcd first.
            _ if arguments == LOAD_FILES && release.kubeadm_api == "v1beta2" => false,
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
        save(
            &folder.join("kubeconfig"),
            include_str!("rehearsal-kubeconfig.yaml"),
        )?;
        for file in &user.files {
            // This host may be a master itself.
            let content = file
                .content
                .replace("/etc/kubernetes/scheduler.conf", "kubeconfig");
            if let Some((_, flag)) = file.flag {
                save(&folder.join(flag), &content)?;
            }
        }
        Ok(Self { bin, folder, user })
    }

    /// The place in a file that a complaint is about, if the complaint changes without that file.
    async fn blame(
        &self,
        program: Program,
        arguments: &str,
        role: Role,
        complaint: &str,
    ) -> Result<Option<&'a Place>> {
        for file in &self.user.files {
            let Some((_, flag)) = file.flag.filter(|it| it.0 == program) else {
                continue;
            };
            let others = self.files(program).filter(|other| *other != flag);
            let other = self.run(program, arguments, role, others.collect()).await?;
            if other.as_deref() != Some(complaint)
                && let Some(field) = closest(&file.fields, complaint)
            {
                return Ok(Some(&field.place));
            }
        }
        Ok(None)
    }

    /// The flags of a program that name a file of the user's. Here, the file has the flag's name.
    fn files(&self, program: Program) -> impl Iterator<Item = &'static str> {
        let flags = self.user.files.iter().filter_map(|file| file.flag);
        flags.filter(move |it| it.0 == program).map(|it| it.1)
    }

    /// The error that a program ends with.
    async fn complaint(
        &self,
        program: Program,
        arguments: &str,
        role: Role,
    ) -> Result<Option<String>> {
        self.run(program, arguments, role, self.files(program).collect())
            .await
    }

    /// The same with only these of its files.
    async fn run(
        &self,
        program: Program,
        arguments: &str,
        role: Role,
        files: Vec<&str>,
    ) -> Result<Option<String>> {
        // While this holds the port on one address, the kernel gives it to nobody else.
        let reserved = TcpListener::bind("127.0.0.1:0")?;
        let arguments = arguments.replace("PORT", &reserved.local_addr()?.port().to_string());
        let flags = self.user.flags(program, role);
        let flags = flags.filter(|(name, _)| !NOT_HERE.contains(name) && !name.starts_with("log-"));
        let flags = flags.filter(|flag| *flag != ("logging-format", "json"));
        let lines = Arc::new(Mutex::new(Vec::new()));
        let collected = Arc::clone(&lines);
        let command = Command::new(self.bin.join(program.as_str()))
            .args(flags.map(|(name, value)| format!("--{name}={value}")))
            .args(files.iter().map(|flag| format!("--{flag}={flag}")))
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
    // The configuration of kubelet or kube-proxy may ask for JSON.
    let mut records = lines
        .iter()
        .filter_map(|it| serde_json::from_str::<Json>(it).ok());
    if let Some(record) = records.find(|it| it["msg"] == "command failed") {
        return record["err"].as_str().map(str::to_owned);
    }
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

/// A complaint without the encryption keys that it may quote.
fn without_keys(complaint: &str, user: &Kubeadm) -> String {
    let is_secret = |field: &WrittenSetting| field.place.source.is_secret;
    let files = user
        .files
        .iter()
        .filter(|it| it.fields.iter().any(is_secret));
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && !"+/=".contains(it);
    let words = files.flat_map(|file| file.content.split(is_separator));
    let keys = words.filter(|word| word.len() >= SHORTEST_KEY);
    keys.fold(complaint.to_owned(), |text, key| {
        text.replace(key, "REDACTED")
    })
}

/// The setting of the configuration that a complaint is about.
fn culprit<'a>(user: &'a Kubeadm, program: Program, complaint: &str) -> Result<&'a WrittenSetting> {
    let settings = user.settings.iter();
    let read = settings.filter(|it| program == Program::Kubeadm || it.program == program);
    closest(read, complaint)
        .ok_or_else(|| format!("{program} refuses its settings: {complaint}").into())
}

/// The setting whose path a complaint quotes, or else the first with the most words in common.
fn closest<'a>(
    settings: impl IntoIterator<Item = &'a WrittenSetting, IntoIter: DoubleEndedIterator>,
    complaint: &str,
) -> Option<&'a WrittenSetting> {
    let words = |text: &str| -> HashSet<String> {
        let words = text.split(|it: char| !it.is_alphanumeric() && it != '-');
        words
            .map(|it| it.trim_matches('-').to_lowercase())
            .collect()
    };
    let mentioned = words(complaint);
    let likeness = |setting: &&WrittenSetting| -> (usize, usize) {
        let path = setting.words.split(' ').next().unwrap_or_default();
        let is_quoted = path.contains('[') && complaint.contains(path);
        let own = words(&setting.words);
        let in_common = own.intersection(&mentioned).map(String::len).sum();
        (if is_quoted { path.len() } else { 0 }, in_common)
    };
    settings.into_iter().rev().max_by_key(likeness)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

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
                r#"{"ts":1.5,"msg":"command failed","err":"no lock"}"#,
                "no lock",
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

    #[test]
    fn a_complaint_about_a_file_points_at_its_field_and_shows_no_key() {
        let recipe = testing::with_settings("stacked-3", "1.34.3").recipe;
        let user = recipe.kubernetes.kubeadm;
        let complaint =
            "resources[0].providers[0].aescbc.keys[0].name: bad MDEyMzQ1Njc4OWFiY2RlZg==";
        let field = closest(user.files.iter().flat_map(|it| &it.fields), complaint);
        assert_eq!(field.unwrap().place.text(), "for-tests");
        assert!(without_keys(complaint, &user).ends_with("bad REDACTED"));
    }
}
