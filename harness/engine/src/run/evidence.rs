//! Collects the journals of the machines and the logs of their pods before the machines are
//! removed.

use std::time::Duration;

use futures::future::{join_all, try_join};
use tokio_util::sync::CancellationToken;

use super::testbed::Testbed;
use crate::event::{FileRole, Phase, Verdict};
use crate::machine::power::State;
use crate::model::MachineName;
use crate::problem::Error;
use crate::process::Command;

const DEADLINE: Duration = Duration::from_secs(30);
/// The time limit for connecting to a machine for the first time. It is short, because the user may
/// have interrupted the run.
const CONNECT: Duration = Duration::from_secs(15);
/// Logs from this many seconds before the run are collected too. A cluster that somebody else built
/// may have months of logs.
const BEFORE: f64 = 3600.0;

/// Collects the logs of all machines into `machines/` of the run's folder. Missing logs are
/// reported, but do not fail the run.
pub(super) async fn collect(testbed: &Testbed) {
    let span = testbed.recorder.span(Phase::CleanUp, "collect logs");
    let each = testbed
        .scenario
        .topology
        .machines
        .keys()
        .map(|name| async move {
            let error = collect_from(testbed, name).await.err()?;
            Some(format!("the logs of {name} are incomplete: {error}"))
        });
    let gaps: Vec<String> = join_all(each).await.into_iter().flatten().collect();
    span.end(Verdict::Passed, (!gaps.is_empty()).then(|| gaps.join("; ")));
    for gap in gaps {
        testbed.recorder.notice(gap);
    }
}

async fn collect_from(testbed: &Testbed, name: &MachineName) -> Result<(), Error> {
    let fleet = &testbed.fleet;
    let relative = format!("machines/{name}");
    let cancel = CancellationToken::new();
    let folder = testbed.folder.path().join(&relative);
    let deadline = fleet.timeout(DEADLINE);
    std::fs::create_dir_all(&folder)?;
    let observed = fleet.state(name, &cancel).await?;
    match observed.state {
        State::Running => {}
        // Nobody else needs it, and its logs may say why it died.
        State::Stopped
            if testbed.proven.get() && testbed.scenario.topology.attachment().is_none() =>
        {
            fleet.start(name, &cancel).await?;
        }
        State::Absent => {
            return Err(format!("the machine does not exist ({})", observed.proof).into());
        }
        state => return Err(format!("the machine is {state} ({})", observed.proof).into()),
    }
    let session = tokio::time::timeout(CONNECT, fleet.connect_to(name, CONNECT, &cancel)).await??;
    let save = async |command: Command, file: &str, role: FileRole| {
        let to = folder.join(file);
        let command = command
            .label(format!("reading {file} of {name}"))
            .stdout_to(&to)
            .deadline(deadline);
        command.run_async(&cancel).await?;
        // A machine that is not a node yet has no pods.
        if to.metadata()?.len() == 0 {
            std::fs::remove_file(&to)?;
        } else {
            testbed
                .recorder
                .log_file(format!("{relative}/{file}"), role, Some(name.as_str()));
        }
        Ok::<_, Error>(())
    };
    let age = (testbed.recorder.now() + BEFORE).ceil().to_string();
    let journal = save(
        session.script(include_str!("journal.sh"), &[&age]),
        "journal.txt",
        FileRole::Journal,
    );
    let pods = save(
        session.script(include_str!("pod-logs.sh"), &[&age]),
        "pod-logs.tar.gz",
        FileRole::PodLogs,
    );
    try_join(journal, pods).await.map(drop)
}
