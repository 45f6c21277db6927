//! Runs the user's procedures while the cluster is observed.

use std::fmt::Write;
use std::path::Path;

use futures::future::join_all;
use tokio_util::sync::CancellationToken;

use super::engine::Engine;
use super::failure::{Failure, Result, broken};
use crate::event::{FileRole, What};
use crate::model::MachineName;
use crate::process::{Command, ProcessError};
use crate::scenario::Procedure;

/// Runs a procedure on this host or on machines. Its output goes to the evidence, to files that begin with `name`.
pub(super) async fn run(
    engine: &Engine,
    name: &str,
    procedure: &Procedure,
    on: Option<&[MachineName]>,
    cancel: &CancellationToken,
) -> Result<()> {
    let all: Vec<MachineName> = engine.fleet.machines().map(|machine| machine.name.clone()).collect();
    let work = async {
        let Some(machines) = on else { return run_on(engine, name, procedure, None, cancel).await };
        let runs = machines.iter().map(|machine| run_on(engine, name, procedure, Some(machine), cancel));
        if procedure.at_once {
            // An error on one machine must not stop the command halfway on another.
            return join_all(runs).await.into_iter().collect();
        }
        for run in runs {
            run.await?;
        }
        Ok(())
    };
    // A procedure may switch machines.
    engine.active.touch(all.iter(), true);
    let ended = work.await;
    engine.active.touch(all.iter(), false);
    let machines = on.unwrap_or(&all).iter().map(ToString::to_string).collect();
    engine.recorder.record(What::Procedure { machines });
    ended
}

async fn run_on(
    engine: &Engine,
    name: &str,
    procedure: &Procedure,
    machine: Option<&MachineName>,
    cancel: &CancellationToken,
) -> Result<()> {
    let text = &procedure.command;
    let title = procedure.title();
    let variables = variables(engine)?;
    let folder = engine.scenario.path.parent().unwrap_or(Path::new(""));
    let (command, log) = match machine {
        None => {
            let shell = Command::new("bash").args(["-c", text]).dir(Path::new(".").join(folder)).label(title);
            let shell = variables.iter().fold(shell, |shell, (name, value)| shell.env(name, value));
            (shell, format!("logs/{name}.log"))
        }
        Some(machine) => {
            let mut script = format!("export KUBECONFIG={}\n", engine.scenario.topology.layout.kubeconfig);
            for (name, value) in variables.iter().filter(|(name, _)| name != "KUBECONFIG" && name != "SSH_CONFIG") {
                let value = shlex::try_quote(value).map_err(broken)?;
                let _ = writeln!(script, "export {name}={value}");
            }
            script += &script_of(folder, text).map_err(broken)?;
            let command = engine.fleet.ssh(machine).map_err(broken)?.script(&script, &[]);
            (command.label(format!("{title} on {machine}")), format!("logs/{name}-{machine}.log"))
        }
    };
    engine.recorder.log_file(&log, FileRole::Log, machine.map(MachineName::as_str));
    let command = command.log(engine.folder.path().join(log)).deadline(engine.fleet.timeout(procedure.within));
    let is_expected = |line: &String| procedure.fails_with.as_ref().is_some_and(|text| line.contains(text));
    match command.run_async(cancel).await {
        Ok(_) if procedure.fails_with.is_some() => Err(Failure::Failed(format!("{title} succeeded, but it must fail"))),
        Ok(_) => Ok(()),
        Err(ProcessError::Status { tail, .. }) if tail.iter().any(is_expected) => Ok(()),
        Err(ProcessError::Cancelled { .. }) => Err(Failure::Interrupted),
        Err(error @ (ProcessError::Status { .. } | ProcessError::Deadline { .. })) => {
            Err(Failure::Failed(error.to_string()))
        }
        Err(error) => Err(broken(error)),
    }
}

/// What a shell on a machine has to run. A script next to the scenario is sent there.
fn script_of(folder: &Path, command: &str) -> std::io::Result<String> {
    let (program, arguments) = command.split_once(' ').unwrap_or((command, ""));
    match program.strip_prefix("./") {
        Some(file) => Ok(format!("set -- {arguments}\n{}", std::fs::read_to_string(folder.join(file))?)),
        None => Ok(command.to_owned()),
    }
}

/// The environment variables of a procedure.
fn variables(engine: &Engine) -> Result<Vec<(String, String)>> {
    let logins = engine.fleet.logins();
    let config = logins.join("config");
    std::fs::write(&config, format!("Include \"{}/*.conf\"\n", logins.display())).map_err(broken)?;
    let machines: Vec<&str> = engine.fleet.machines().map(|machine| machine.name.as_str()).collect();
    let masters: Vec<&str> = engine.scenario.topology.masters().map(|machine| machine.name.as_str()).collect();
    let mut variables = vec![
        ("KUBECONFIG".to_owned(), engine.access.kubeconfig().display().to_string()),
        ("SSH_CONFIG".to_owned(), config.display().to_string()),
        ("MACHINES".to_owned(), machines.join(" ")),
        ("MASTERS".to_owned(), masters.join(" ")),
    ];
    let upper = |name: &str| name.to_uppercase().replace('-', "_");
    variables.extend(
        engine.fleet.machines().map(|machine| (format!("IP_{}", upper(machine.name.as_str())), machine.ip.to_string())),
    );
    let history = engine.monitor.history();
    variables.push(("CHOSEN".to_owned(), history.chosen(None).join(" ")));
    let named = history.named_choices.iter();
    variables.extend(named.map(|(name, machines)| (format!("CHOSEN_{}", upper(name)), machines.join(" "))));
    Ok(variables)
}
