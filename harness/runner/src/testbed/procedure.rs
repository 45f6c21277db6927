//! Runs the user's procedures while the cluster is observed.

use std::io::Write;
use std::path::Path;

use futures::future::join_all;
use jiff::Timestamp;
use quorate_engine::failure::{Failure, Result, failed, run_error};
use quorate_model::event::{EventKind, FileRole};
use quorate_model::problem::Problem;
use quorate_model::{MachineName, Subject, Symptom, SymptomKind, output};
use quorate_remote::access::Recipient;
use quorate_remote::process::{Command, ProcessError};
use quorate_steps::procedure::Procedure;
use quorate_syntax::command;
use tokio_util::sync::CancellationToken;

use super::{Testbed, secrets};
use crate::render::HELM_OVERRIDES;

/// Runs a procedure on this host or on machines. Its output goes to the evidence, to files that
/// begin with `name`.
pub(crate) async fn run(
    testbed: &Testbed,
    name: &str,
    procedure: &Procedure,
    on: Option<&[MachineName]>,
    cancel: &CancellationToken,
) -> Result<()> {
    let all: Vec<MachineName> = testbed
        .fleet
        .machines()
        .map(|machine| machine.name.clone())
        .collect();
    let work = async {
        let Some(machines) = on else {
            return run_on(testbed, name, procedure, None, cancel).await;
        };
        let runs = machines
            .iter()
            .map(|machine| run_on(testbed, name, procedure, Some(machine), cancel));
        if procedure.parallel {
            // An error on one machine must not stop the command halfway on another.
            return join_all(runs).await.into_iter().collect();
        }
        for run in runs {
            run.await?;
        }
        Ok(())
    };
    // A procedure may switch machines.
    testbed.active.touch(all.iter(), true);
    let since = Some(Timestamp::now());
    let ended = work.await;
    testbed.active.touch(all.iter(), false);
    let machines = on.unwrap_or(&all).iter().map(ToString::to_string).collect();
    testbed.recorder.record(EventKind::Procedure {
        machines,
        parallel: procedure.parallel,
        since,
    });
    // The reason quotes the output, which may have a Secret that the command has just created.
    if let Err(Failure::Failed(_) | Failure::Error(_)) = ended {
        secrets::learn(testbed).await;
    }
    ended
}

async fn run_on(
    testbed: &Testbed,
    name: &str,
    procedure: &Procedure,
    machine: Option<&MachineName>,
    cancel: &CancellationToken,
) -> Result<()> {
    let log = match machine {
        None => format!("logs/{name}.log"),
        Some(machine) => format!("logs/{name}-{machine}.log"),
    };
    let command = shell(
        testbed,
        &procedure.command,
        Strictness::of(procedure),
        machine,
    )?;
    testbed
        .recorder
        .log_file(&log, FileRole::Log, machine.map(MachineName::as_str));
    let mut command = command
        .log(testbed.directory.path().join(log))
        .deadline(testbed.fleet.timeout(procedure.within));
    if testbed.scenario.steps_from.has_console() {
        command = command.on_line(|line| _ = writeln!(output::stderr(), "{line}"));
    }
    evaluate(procedure, command.run_async(cancel).await.map(drop))
}

/// Whether an error ends a command.
#[derive(Debug, Clone, Copy)]
enum Strictness {
    /// Plain `bash`.
    Off,
    /// `bash -euo pipefail`.
    On,
}

impl Strictness {
    fn of(procedure: &Procedure) -> Self {
        // Cleaning up goes on after an error, and the script of an upgrade is Quorate's own.
        match procedure.cleans_up || procedure.upgrade.is_some() {
            true => Self::Off,
            false => Self::On,
        }
    }

    /// What the shell gets.
    fn script(self, command: &str) -> String {
        match self {
            Self::Off => command.to_owned(),
            Self::On => command::strict(command),
        }
    }
}

/// The shell that runs a command on a machine or on this host.
fn shell(
    testbed: &Testbed,
    command: &str,
    strictness: Strictness,
    on: Option<&MachineName>,
) -> Result<Command> {
    let title = command::title(command);
    let directory = testbed.scenario.directory();
    let Some(machine) = on else {
        return Ok(bash(&strictness.script(command), directory, &variables(testbed)?).label(title));
    };
    let script = testbed.exports(machine) + &on_machine(command, strictness, directory)?;
    let session = testbed.fleet.ssh(machine).map_err(run_error)?;
    Ok(session
        .script(&script, &[])
        .label(format!("{title} on {machine}")))
}

/// What a machine gets for a command whose files are in this directory.
fn on_machine(command: &str, strictness: Strictness, directory: &Path) -> Result<String> {
    let files = command::files(command, directory).map_err(run_error)?;
    for text in files.values() {
        quorate_model::secret::learn(text);
    }
    Ok(command::on_machine(&strictness.script(command), &files))
}

/// The shell for the commands of a check, which run as those of a `run` step.
pub(crate) fn strict(
    testbed: &Testbed,
    command: &str,
    on: Option<&MachineName>,
) -> Result<Command> {
    shell(testbed, command, Strictness::On, on)
}

/// Bash commands for this host that stop at the first error, and have the variables of a procedure.
pub(crate) fn strict_on_host(
    testbed: &Testbed,
    command: &str,
    directory: &Path,
) -> Result<Command> {
    let shell = bash(&command::strict(command), directory, &variables(testbed)?);
    Ok(shell.label(command::title(command)))
}

fn bash(text: &str, directory: &Path, variables: &[(String, String)]) -> Command {
    // If the text were an argument, a `pgrep --full` in it would find this shell.
    Command::new("bash")
        .args(["-c", r#"eval "unset QUORATE_TEXT; $QUORATE_TEXT""#])
        .envs([("QUORATE_TEXT".to_owned(), text.to_owned())])
        .dir(Path::new(".").join(directory))
        .envs(variables.iter().cloned())
        .kill_leftovers()
}

/// What the end of a command says about the cluster. One that could not do its work says nothing.
fn evaluate(procedure: &Procedure, ended: Result<(), ProcessError>) -> Result<()> {
    let mut symptom = Symptom::from(SymptomKind::CommandFailed);
    if procedure.upgrade.is_none() {
        symptom = symptom.with(Subject::Mention(procedure.command.clone()));
    }
    let error = match ended {
        Ok(()) if procedure.fails_with.is_some() => {
            return Err(failed(
                symptom,
                format!("{} succeeded, but it must fail", procedure.title()),
            ));
        }
        Ok(()) => return Ok(()),
        Err(ProcessError::Cancelled { .. }) => return Err(Failure::Interrupted),
        Err(error @ ProcessError::Deadline { .. }) => {
            return Err(failed(symptom, error));
        }
        Err(error) => error,
    };
    if !matches!(error, ProcessError::Status { .. }) {
        return Err(run_error(error));
    }
    if let Some(fix) = could_not_run(&error) {
        return Err(run_error(Problem::new(error, fix)));
    }
    match &procedure.fails_with {
        Some(text) if error.mentions(text) => Ok(()),
        _ => Err(failed(symptom, error)),
    }
}

/// Returns a fix if a command could not run, as opposed to having run and failed.
pub(crate) fn could_not_run(error: &ProcessError) -> Option<&'static str> {
    let ProcessError::Status { status, .. } = error else {
        return None;
    };
    Some(match status.code()? {
        _ if command::has_unset_variable(error) => {
            "correct the name of the variable, or write `${NAME-}` if it may be unset"
        }
        2 if error.mentions("syntax error") => "correct the command",
        126 => "make the program executable",
        127 => "install the program, or correct its name",
        141 => {
            "a program such as `head` or `grep -q` has closed a pipe early: begin the command with `set +o pipefail` to allow that"
        }
        255 => {
            "ssh ends like this when it has no connection: check that the machine runs and can be reached"
        }
        _ => return None,
    })
}

/// The environment variables of a procedure on this host.
fn variables(testbed: &Testbed) -> Result<Vec<(String, String)>> {
    let logins = testbed.fleet.logins();
    let config = logins.join("config");
    std::fs::write(
        &config,
        format!("Include \"{}/*.conf\"\n", logins.display()),
    )
    .map_err(run_error)?;
    let kubeconfig = testbed
        .access
        .export_kubeconfig(Recipient::Command)
        .map_err(run_error)?;
    let mut variables = vec![
        ("KUBECONFIG".to_owned(), kubeconfig.display().to_string()),
        ("SSH_CONFIG".to_owned(), config.display().to_string()),
    ];
    variables.extend(HELM_OVERRIDES.map(|name| (name.to_owned(), String::new())));
    variables.extend(testbed.variables());
    variables.extend(quorate_remote::proxy::bypass(&testbed.scenario.cluster));
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use quorate_model::event::Verdict;
    use quorate_model::event::Verdict::{Error, Failed, Passed};

    use super::*;

    /// Runs a procedure with a real shell, which gets the same text as one on a machine.
    fn verdict(procedure: &Procedure) -> Verdict {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("script.sh"), "exit \"$1\"\n").unwrap();
        std::fs::write(
            directory.path().join("strict.sh"),
            "#!/bin/sh -e\nfalse\ntrue\n",
        )
        .unwrap();
        let script = on_machine(
            &procedure.command,
            Strictness::of(procedure),
            directory.path(),
        );
        let shell = bash(&script.unwrap(), Path::new(""), &[]).env("LC_ALL", "C");
        let ended = shell.on_line(|_| {}).run(&CancellationToken::new());
        evaluate(procedure, ended.map(drop)).map_or_else(|failure| failure.verdict(), |()| Passed)
    }

    fn procedure(command: &str) -> Procedure {
        Procedure {
            command: command.to_owned(),
            within: std::time::Duration::from_secs(60),
            ..Procedure::default()
        }
    }

    #[test]
    fn judge_tells_failed_commands_from_commands_that_could_not_run() {
        for (command, expected) in [
            ("true", Passed),
            ("# a title\ntrue", Passed),
            ("false\necho done", Failed),
            ("false | cat", Failed),
            ("false || true", Passed),
            ("! true", Failed),
            // As in any Bash script, `!` and `&&` only count on the last line.
            ("! true\necho done", Passed),
            ("false && true\necho done", Passed),
            ("set +e\nfalse\n[ $? = 1 ]", Passed),
            ("yes | head -n 1", Error),
            ("set +o pipefail\nyes | head -n 1", Passed),
            ("./script.sh 0", Passed),
            ("./script.sh 3; true", Failed),
            ("./strict.sh", Failed),
            ("timeout 60 ./script.sh 0", Passed),
            ("data=@./script.sh; test -e ${data#@}", Passed),
            ("./missing.sh", Error),
            ("no-such-program list", Error),
            ("/dev/null", Error),
            ("if true", Error),
            ("exit 255", Error),
            ("echo $IP_MASTER9", Error),
            ("address=$(echo $IP_MASTER9)", Error),
            ("echo ${IP_MASTER9-}", Passed),
            ("grep -qs its-own-text /proc/$$/cmdline", Failed),
        ] {
            assert_eq!(verdict(&procedure(command)), expected, "{command}");
        }
    }

    #[test]
    fn a_command_does_not_wait_for_its_helpers_in_the_background() {
        let shell = bash("sleep 600 &", Path::new(""), &[]);
        let shell = shell.deadline(std::time::Duration::from_secs(120));
        shell.run(&CancellationToken::new()).unwrap();
    }

    #[test]
    fn a_machine_removes_the_files_of_a_command_and_does_not_wait_for_its_helpers() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("a.txt"), "").unwrap();
        // This helper ends when it loses its output.
        let command = "while echo; do sleep 0.5; done &\nrealpath ./a.txt";
        let script = on_machine(command, Strictness::On, directory.path());
        // Like ssh, this waits for the end of the output.
        let shell = Command::new("bash").stdin(script.unwrap());
        let output = shell.run(&CancellationToken::new()).unwrap();
        let copy = Path::new(output.stdout.trim());
        assert!(copy.ends_with("a.txt"));
        let wait = Command::new("bash").args(["-c", r#"while [ -e "$0" ]; do sleep 0.1; done"#]);
        let wait = wait.arg(copy.parent().unwrap());
        wait.run(&CancellationToken::new()).unwrap();
    }

    #[test]
    fn only_the_expected_error_of_a_command_that_ran_is_accepted() {
        for (command, expected) in [
            ("echo not found; false", Passed),
            ("echo other; false", Failed),
            ("echo not found", Failed),
            ("no-such-program", Error),
        ] {
            let procedure = Procedure {
                fails_with: Some("not found".to_owned()),
                ..procedure(command)
            };
            assert_eq!(verdict(&procedure), expected, "{command}");
        }
    }

    #[test]
    fn cleaning_up_goes_on_after_an_error() {
        assert_eq!(
            verdict(&Procedure {
                cleans_up: true,
                ..procedure("false; true")
            }),
            Passed
        );
    }
}
