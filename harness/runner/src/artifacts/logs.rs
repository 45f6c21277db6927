//! Copies journals and pod logs from the machines into the run directory, with secrets masked.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::io::{Read, Write};
use std::path::Path;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use futures::future::{join_all, try_join};
use jiff::Timestamp;
use quorate_model::event::{FileRole, Phase, Verdict};
use quorate_model::problem::Error;
use quorate_model::{Machine, MachineName, Moment, State, secret};
use quorate_remote::process::Command;
use tempfile::NamedTempFile;
use tokio_util::sync::CancellationToken;

use super::api_logs::{Container, Containers, Lines};
use crate::testbed::{Testbed, secrets};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for the first connection to a machine. Short, because the user may be waiting after
/// an interrupt.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// How much log history to collect from before the run. An existing cluster may have months of
/// logs.
const LOOKBACK: Duration = Duration::from_secs(3600);
/// The maximum number of bytes to keep from each log.
const MAX_LOG_SIZE: u64 = 256 << 20;
const STATIC_PODS: [&str; 4] = [
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
];

/// Copies a file with its secrets masked. The timestamp is the start of the run.
type MaskedCopy = fn(&File, &Path, Timestamp) -> io::Result<()>;

/// Collects every machine's logs into `machines/` in the run directory. Missing logs are reported,
/// but do not fail the run. Later calls do nothing.
pub(crate) async fn collect(testbed: &Testbed) {
    if testbed.has_logs.replace(true) {
        return;
    }
    let span = testbed.recorder.span(Phase::CleanUp, "collect logs");
    let mut namespaces = visible_namespaces(testbed);
    if testbed.scenario.cluster.disposable && !secrets::learn(testbed).await {
        // Applications may have logged Secrets that this run never read and cannot mask.
        namespaces = BTreeSet::from(["kube-system"]);
        testbed.recorder.notice(
            "pod logs outside kube-system were not collected, because Secrets could not be read for masking",
        );
    }
    let pod_files = &pod_files(testbed, &namespaces).join(" ");
    let each = testbed.fleet.with_ssh().map(async |Machine { name, .. }| {
        let error = collect_from(testbed, name, pod_files).await.err()?;
        Some(format!("the logs of {name} are incomplete: {error}"))
    });
    let mut gaps: Vec<String> = join_all(each).await.into_iter().flatten().collect();
    if let Err(error) = Box::pin(collect_from_api(testbed, &namespaces)).await {
        gaps.push(format!("the pod logs are incomplete: {error}"));
    }
    span.end(Verdict::Passed, (!gaps.is_empty()).then(|| gaps.join("; ")));
    for gap in gaps {
        testbed.recorder.notice(gap);
    }
}

/// Saves the pod logs of the machines without SSH as their nodes store them. Saves all that it can
/// read, and then returns the first error.
async fn collect_from_api(testbed: &Testbed, namespaces: &BTreeSet<&str>) -> Result<(), Error> {
    // A run that was refused has no credentials, and nothing to explain.
    if !testbed.directory.has_changed_cluster() {
        return Ok(());
    }
    let Some(containers) = Containers::list(testbed, namespaces).await? else {
        return Ok(());
    };
    let mut result = Ok(());
    let mut archives = BTreeMap::new();
    for (container, lines) in containers
        .logs(testbed.recorder.now() - Moment::START)
        .await
    {
        match lines {
            Ok(lines) => {
                let archive = archives.entry(&container.machine);
                let archive = archive.or_insert_with(|| tar::Builder::new(Vec::new()));
                append_log(archive, container, &lines)?;
            }
            Err(error) => result = result.and(Err(error)),
        }
    }
    for (machine, archive) in archives {
        let relative = format!("machines/{machine}/pod-logs.tar.gz");
        let directory = testbed.directory.path();
        std::fs::create_dir_all(directory.join(format!("machines/{machine}")))?;
        let mut file = GzEncoder::new(
            File::create(directory.join(&relative))?,
            Compression::fast(),
        );
        file.write_all(&archive.into_inner()?)?;
        file.finish()?;
        let recorder = &testbed.recorder;
        recorder.log_file(relative, FileRole::PodLogs, Some(machine));
    }
    result
}

/// Adds a masked log to an archive, with the path and the format that a container runtime uses.
fn append_log(
    archive: &mut tar::Builder<Vec<u8>>,
    container: &Container,
    lines: &Lines,
) -> io::Result<()> {
    let Container {
        namespace,
        pod,
        uid,
        status,
        ..
    } = container;
    let lines = lines
        .iter()
        .map(|(time, line)| format!("{time} stdout F {line}\n"));
    let text = secret::mask(&String::from_iter(lines));
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o600);
    header.set_size(text.len() as u64);
    let file = format!("{}/{}.log", status.name, status.restart_count);
    let path = format!("var/log/pods/{namespace}_{pod}_{uid}/{file}");
    archive.append_data(&mut header, path, text.as_bytes())
}

async fn collect_from(testbed: &Testbed, name: &MachineName, pod_files: &str) -> Result<(), Error> {
    let fleet = &testbed.fleet;
    let relative = format!("machines/{name}");
    let cancel = CancellationToken::new();
    let directory = testbed.directory.path().join(&relative);
    let deadline = fleet.timeout(COMMAND_TIMEOUT);
    std::fs::create_dir_all(&directory)?;
    let observed = fleet.state(name, &cancel).await?;
    match observed.state {
        State::Running => {}
        // The machine is disposable, and its logs may explain why it stopped.
        State::Stopped if testbed.was_healthy() && testbed.scenario.cluster.disposable => {
            fleet.start(name, &cancel).await?;
        }
        State::Absent => {
            return Err(format!("the machine does not exist ({})", observed.proof).into());
        }
        state => return Err(format!("the machine is {state} ({})", observed.proof).into()),
    }
    let session = tokio::time::timeout(
        fleet.timeout(CONNECT_TIMEOUT),
        fleet.connect_to(name, CONNECT_TIMEOUT, &cancel),
    )
    .await??;
    let run_age = testbed.recorder.now() - Moment::START;
    // Log timestamps use the machine's clock.
    let now = session
        .script("date --utc +%FT%T.%NZ", &[])
        .timeout(deadline);
    let now: Timestamp = now.run_async(&cancel).await?.stdout.trim().parse()?;
    let started = now - run_age;
    let save = async |command: Command, file: &str, role: FileRole, copy: MaskedCopy| {
        // Keep the unmasked log in the credentials directory.
        let raw = NamedTempFile::new_in(testbed.directory.credentials())?;
        let to = directory.join(file);
        let command = command
            .label(format!("reading {file} from {name}"))
            .stdout_to(raw.path())
            .timeout(deadline);
        command.run_async(&cancel).await?;
        // A machine that has not joined the cluster has no pod logs.
        if raw.as_file().metadata()?.len() > 0 {
            tokio::task::spawn_blocking(move || copy(raw.as_file(), &to, started)).await??;
            testbed
                .recorder
                .log_file(format!("{relative}/{file}"), role, Some(name));
        }
        Ok::<_, Error>(())
    };
    let age = (run_age + LOOKBACK).as_secs_f64().ceil().to_string();
    let journal = save(
        session.script(include_str!("journal.sh"), &[&age]),
        "journal.txt",
        FileRole::Journal,
        |from, to, _| std::fs::write(to, masked(from)?),
    );
    let pods = save(
        session.script(include_str!("pod-logs.sh"), &[&age, pod_files]),
        "pod-logs.tar.gz",
        FileRole::PodLogs,
        copy_archive,
    );
    try_join(journal, pods).await.map(drop)
}

/// Returns glob patterns for the namespaces whose logs and objects may be saved. On an existing
/// cluster, this excludes namespaces that are unrelated to the run.
pub(crate) fn visible_namespaces(testbed: &Testbed) -> BTreeSet<&str> {
    if testbed.scenario.cluster.disposable {
        return BTreeSet::from(["*"]);
    }
    let objects = testbed
        .workloads
        .own
        .iter()
        .flat_map(|rendered| &rendered.manifest.objects);
    let with_pods = objects.filter(|object| object.has_pods() || object.is_custom());
    with_pods
        .map(|object| object.namespace.as_str())
        .chain(["kube-system", "quorate-*"])
        .collect()
}

/// Returns glob patterns for the files to collect. An existing cluster's static pod manifests are
/// excluded, because they may contain secrets that Quorate cannot mask.
fn pod_files(testbed: &Testbed, namespaces: &BTreeSet<&str>) -> Vec<String> {
    let mut files = Vec::new();
    if testbed.scenario.cluster.disposable {
        files.extend(STATIC_PODS.map(|pod| format!("etc/kubernetes/manifests/{pod}.yaml")));
    }
    for namespace in namespaces {
        // Rotated logs have a timestamp suffix.
        files.extend(
            ["*.log", "*.log.*[0-9]"].map(|log| format!("var/log/pods/{namespace}_*/*/{log}")),
        );
    }
    files
}

fn masked(log: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    log.take(MAX_LOG_SIZE).read_to_end(&mut bytes)?;
    Ok(secret::mask(&String::from_utf8_lossy(&bytes)))
}

/// Masks each file in a tar archive and compresses the result. Application logs are trimmed to
/// begin at `started`, because earlier lines may contain deleted Secrets that this run never read.
fn copy_archive(from: &File, to: &Path, started: Timestamp) -> io::Result<()> {
    let mut copy = tar::Builder::new(GzEncoder::new(File::create(to)?, Compression::fast()));
    for entry in tar::Archive::new(from).entries()? {
        let mut entry = entry?;
        let mut text = masked(&mut entry)?;
        let path = entry.path()?.to_string_lossy().into_owned();
        if path.starts_with("var/log/pods/") && !path.starts_with("var/log/pods/kube-system_") {
            text = lines_since(&text, started);
        }
        if !text.is_empty() {
            let mut header = entry.header().clone();
            header.set_size(text.len() as u64);
            copy.append_data(&mut header, path, text.as_bytes())?;
        }
    }
    copy.into_inner()?.finish().map(drop)
}

/// Returns a pod log from the first line written at or after `start`.
fn lines_since(log: &str, start: Timestamp) -> String {
    let time = |line: &str| {
        // cri-dockerd writes JSON. Other runtimes start each line with a timestamp.
        let text = line
            .strip_prefix('{')
            .map_or(line.split(' ').next(), |json| json.rsplit('"').nth(1));
        text?.parse::<Timestamp>().ok()
    };
    let lines = log.split_inclusive('\n');
    lines
        .skip_while(|line| time(line).is_none_or(|written| written < start))
        .collect()
}

#[cfg(test)]
mod tests {
    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn copy_archive_trims_application_logs_to_the_run() {
        let old = "2026-01-01T11:59:00.1Z stdout F old\n";
        let new = "2026-01-01T13:01:00.1+01:00 stdout F new\n";
        let json = "{\"log\":\"new\",\"time\":\"2026-01-01T12:01:00Z\"}\n";
        // Power loss can leave a torn line.
        let both = format!("{old}\0\0\n{old}{new}");
        let raw = NamedTempFile::new().unwrap();
        let mut archive = tar::Builder::new(raw.reopen().unwrap());
        for (pod, text) in [
            ("default_a", old),
            ("default_b", &both),
            ("kube-system_c", &both),
            ("default_d", json),
        ] {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            let path = format!("var/log/pods/{pod}");
            archive
                .append_data(&mut header, path, text.as_bytes())
                .unwrap();
        }
        archive.finish().unwrap();

        let copy = NamedTempFile::new().unwrap();
        let started = "2026-01-01T12:00:00Z".parse().unwrap();
        copy_archive(raw.as_file(), copy.path(), started).unwrap();
        let mut archive = tar::Archive::new(GzDecoder::new(copy.reopen().unwrap()));
        let texts = archive
            .entries()
            .unwrap()
            .map(|entry| io::read_to_string(entry.unwrap()).unwrap());
        assert_eq!(Vec::from_iter(texts), [new, &both, json]);
    }
}
