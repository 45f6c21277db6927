//! Collects the journals of the machines and the logs of their pods before the machines are
//! removed.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use futures::future::{join_all, try_join};
use jiff::Timestamp;
use quorate_model::Moment;
use quorate_model::event::{FileRole, Phase, Verdict};
use quorate_model::problem::Error;
use quorate_model::{MachineName, State, secret};
use quorate_remote::process::Command;
use tempfile::NamedTempFile;
use tokio_util::sync::CancellationToken;

use crate::testbed::{Testbed, secrets};

const DEADLINE: Duration = Duration::from_secs(30);
/// The time limit for connecting to a machine for the first time. It is short, because the user may
/// have interrupted the run.
const CONNECT: Duration = Duration::from_secs(15);
/// Logs from this long before the run are collected too. A cluster that somebody else built
/// may have months of logs.
const BEFORE: Duration = Duration::from_secs(3600);
/// Only this many bytes of a log are kept.
const MAX_LOG_SIZE: u64 = 256 << 20;
const STATIC_PODS: [&str; 4] = [
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
];

/// Copies a file without its secrets, for the run that started at this time.
type MaskedCopy = fn(&File, &Path, Timestamp) -> io::Result<()>;

/// Collects the logs of all machines into `machines/` of the run's directory. Missing logs are
/// reported, but do not fail the run.
pub(crate) async fn collect(testbed: &Testbed) {
    let span = testbed.recorder.span(Phase::CleanUp, "collect logs");
    let mut namespaces = visible_namespaces(testbed);
    if testbed.scenario.cluster.disposable && !secrets::learn(testbed).await {
        if testbed.was_healthy() {
            testbed.recorder.notice("no API server answers, so Secrets that were created during the steps are not masked in the logs");
        } else {
            // This run may never have read the Secrets that applications have logged.
            namespaces = BTreeSet::from(["kube-system"]);
        }
    }
    let pod_files = &pod_files(testbed, &namespaces).join(" ");
    let each = testbed
        .scenario
        .cluster
        .machines
        .keys()
        .map(|name| async move {
            let error = collect_from(testbed, name, pod_files).await.err()?;
            Some(format!("the logs of {name} are incomplete: {error}"))
        });
    let gaps: Vec<String> = join_all(each).await.into_iter().flatten().collect();
    span.end(Verdict::Passed, (!gaps.is_empty()).then(|| gaps.join("; ")));
    for gap in gaps {
        testbed.recorder.notice(gap);
    }
}

async fn collect_from(testbed: &Testbed, name: &MachineName, pod_files: &str) -> Result<(), Error> {
    let fleet = &testbed.fleet;
    let relative = format!("machines/{name}");
    let cancel = CancellationToken::new();
    let directory = testbed.directory.path().join(&relative);
    let deadline = fleet.timeout(DEADLINE);
    std::fs::create_dir_all(&directory)?;
    let observed = fleet.state(name, &cancel).await?;
    match observed.state {
        State::Running => {}
        // Nobody else needs it, and its logs may say why it died.
        State::Stopped if testbed.was_healthy() && testbed.scenario.cluster.disposable => {
            fleet.start(name, &cancel).await?;
        }
        State::Absent => {
            return Err(format!("the machine does not exist ({})", observed.proof).into());
        }
        state => return Err(format!("the machine is {state} ({})", observed.proof).into()),
    }
    let session = tokio::time::timeout(CONNECT, fleet.connect_to(name, CONNECT, &cancel)).await??;
    let run_age = testbed.recorder.now() - Moment::START;
    // The logs have the times of the machine's clock.
    let now = session
        .script("date --utc +%FT%T.%NZ", &[])
        .deadline(deadline);
    let now: Timestamp = now.run_async(&cancel).await?.stdout.trim().parse()?;
    let started = now - run_age;
    let save = async |command: Command, file: &str, role: FileRole, copy: MaskedCopy| {
        // It is as secret as the credentials until it is masked.
        let raw = NamedTempFile::new_in(testbed.directory.credentials())?;
        let to = directory.join(file);
        let command = command
            .label(format!("reading {file} of {name}"))
            .stdout_to(raw.path())
            .deadline(deadline);
        command.run_async(&cancel).await?;
        // A machine that is not a node yet has no pods.
        if raw.as_file().metadata()?.len() > 0 {
            tokio::task::spawn_blocking(move || copy(raw.as_file(), &to, started)).await??;
            testbed
                .recorder
                .log_file(format!("{relative}/{file}"), role, Some(name.as_str()));
        }
        Ok::<_, Error>(())
    };
    let age = (run_age + BEFORE).as_secs_f64().ceil().to_string();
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

/// The patterns of the namespaces whose logs and objects become evidence. Somebody's own cluster also
/// has pods that are none of Quorate's business.
pub(crate) fn visible_namespaces(testbed: &Testbed) -> BTreeSet<&str> {
    if testbed.scenario.cluster.disposable {
        return BTreeSet::from(["*"]);
    }
    let objects = testbed
        .workloads
        .own
        .iter()
        .flat_map(|it| &it.manifest.objects);
    let with_pods = objects.filter(|it| it.has_pods() || it.is_custom());
    with_pods
        .map(|it| it.namespace.as_str())
        .chain(["kube-system", "quorate-*"])
        .collect()
}

/// The patterns of the files to collect. Other people's manifests have secrets that Quorate does not know.
fn pod_files(testbed: &Testbed, namespaces: &BTreeSet<&str>) -> Vec<String> {
    let mut files = Vec::new();
    if testbed.scenario.cluster.disposable {
        files.extend(STATIC_PODS.map(|pod| format!("etc/kubernetes/manifests/{pod}.yaml")));
    }
    for namespace in namespaces {
        // The log before the current one has a time in its name.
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

/// Masks each file of a tar archive, and compresses it. The logs of applications begin when the run has
/// `started`: earlier lines may have Secrets that no longer exist, and that this run has never read.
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

/// A pod's log from its first line that was written after this time.
fn lines_since(log: &str, start: Timestamp) -> String {
    let time = |line: &str| {
        // cri-dockerd writes JSON. Other runtimes begin each line with its time.
        let text = line
            .strip_prefix('{')
            .map_or(line.split(' ').next(), |it| it.rsplit('"').nth(1));
        text?.parse::<Timestamp>().ok()
    };
    let lines = log.split_inclusive('\n');
    lines
        .skip_while(|it| time(it).is_none_or(|it| it < start))
        .collect()
}

#[cfg(test)]
mod tests {
    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn the_log_of_an_application_begins_with_the_run() {
        let old = "2026-01-01T11:59:00.1Z stdout F old\n";
        let new = "2026-01-01T13:01:00.1+01:00 stdout F new\n";
        let json = "{\"log\":\"new\",\"time\":\"2026-01-01T12:01:00Z\"}\n";
        // A power cut can tear a line.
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
            .map(|it| io::read_to_string(it.unwrap()).unwrap());
        assert_eq!(Vec::from_iter(texts), [new, &both, json]);
    }
}
