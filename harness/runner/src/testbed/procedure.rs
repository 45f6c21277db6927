//! Runs shell commands for `run` and `upgrade` steps, checks and clients, and maps their exit
//! status to a step result.

use std::path::Path;

use futures::future::join_all;
use jiff::Timestamp;
use quorate_engine::failure::{Failure, Result, cluster_failure, run_error};
use quorate_model::event::{EventKind, FileRole};
use quorate_model::problem::Problem;
use quorate_model::{MachineName, Subject, Symptom, SymptomKind};
use quorate_remote::access::Recipient;
use quorate_remote::process::{Command, ProcessError};
use quorate_render::HELM_OVERRIDES;
use quorate_steps::procedure::Procedure;
use quorate_syntax::command;
use tokio_util::sync::CancellationToken;

use super::{Testbed, secrets};

/// Runs a procedure on the machines in `on`, or on this host if `on` is `None`. Output is saved to
/// `logs/NAME.log` or `logs/NAME-MACHINE.log`.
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
            // Wait for all machines, so that an error on one does not interrupt the others.
            return join_all(runs).await.into_iter().collect();
        }
        for run in runs {
            run.await?;
        }
        Ok(())
    };
    // A procedure may power machines off or on, which the watchdog must not report.
    testbed.active.touch(all.iter(), true);
    let since = Some(Timestamp::now());
    let ended = work.await;
    testbed.active.touch(all.iter(), false);
    let machines = on.unwrap_or(&all).to_vec();
    testbed.recorder.record(EventKind::Procedure {
        machines,
        parallel: procedure.parallel,
        since,
    });
    // The failure reason quotes the output, which may contain a newly created Secret.
    if let Err(Failure::Step(_) | Failure::Error(..)) = ended {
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
    testbed.recorder.log_file(&log, FileRole::Log, machine);
    let command = command
        .log(testbed.directory.path().join(log))
        .timeout(testbed.fleet.timeout(procedure.within));
    evaluate(procedure, command.run_async(cancel).await.map(drop))
}

/// Whether a script stops at the first error.
#[derive(Debug, Clone, Copy)]
enum Strictness {
    /// Plain `bash`.
    Off,
    /// `bash -euo pipefail`.
    On,
}

impl Strictness {
    fn of(procedure: &Procedure) -> Self {
        // Cleanup continues after errors, and Quorate's upgrade script sets its own options.
        if procedure.cleans_up || procedure.upgrade.is_some() {
            Self::Off
        } else {
            Self::On
        }
    }

    /// Returns the script text for `command`.
    fn script(self, command: &str) -> String {
        match self {
            Self::Off => command.to_owned(),
            Self::On => command::strict(command),
        }
    }
}

/// Builds the shell invocation for a command on a machine, or on this host if `on` is `None`.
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

/// Returns the script to send to a machine, including the files from `directory` that it uses.
fn on_machine(command: &str, strictness: Strictness, directory: &Path) -> Result<String> {
    let files = command::files(command, directory).map_err(run_error)?;
    for text in files.values() {
        quorate_model::secret::learn(text);
    }
    Ok(command::on_machine(&strictness.script(command), &files))
}

/// Builds the shell invocation for a check's command, with the same rules as a `run` step.
pub(crate) fn strict(
    testbed: &Testbed,
    command: &str,
    on: Option<&MachineName>,
) -> Result<Command> {
    shell(testbed, command, Strictness::On, on)
}

/// Builds a strict shell invocation on this host, with the same variables as a `run` step.
pub(crate) fn strict_on_host(
    testbed: &Testbed,
    command: &str,
    directory: &Path,
) -> Result<Command> {
    let shell = bash(&command::strict(command), directory, &variables(testbed)?);
    Ok(shell.label(command::title(command)))
}

fn bash(text: &str, directory: &Path, variables: &[(String, String)]) -> Command {
    // Pass the script in a variable. As an argument, it would match its own `pgrep --full`.
    Command::new("bash")
        .args(["-c", r#"eval "unset QUORATE_TEXT; $QUORATE_TEXT""#])
        .envs([("QUORATE_TEXT".to_owned(), text.to_owned())])
        .dir(Path::new(".").join(directory))
        .envs(variables.iter().cloned())
        .kill_leftovers()
}

/// Maps a command's exit status to a step result. A command that could not run at all is an error
/// rather than a cluster failure.
fn evaluate(procedure: &Procedure, ended: Result<(), ProcessError>) -> Result<()> {
    let mut symptom = Symptom::from(SymptomKind::CommandFailed);
    if procedure.upgrade.is_none() {
        symptom = symptom.with(Subject::Mention(procedure.command.clone()));
    }
    let error = match ended {
        Ok(()) if procedure.fails_with.is_some() => {
            return Err(cluster_failure(
                symptom,
                format!("{} succeeded, but was expected to fail", procedure.title()),
            ));
        }
        Ok(()) => return Ok(()),
        Err(ProcessError::Cancelled { .. }) => return Err(Failure::Interrupted),
        Err(error @ ProcessError::Deadline { .. }) => {
            return Err(cluster_failure(symptom, error));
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
        _ => Err(cluster_failure(symptom, error)),
    }
}

/// Returns a fix if a command could not run, as opposed to having run and failed.
pub(crate) fn could_not_run(error: &ProcessError) -> Option<&'static str> {
    let ProcessError::Status { status, .. } = error else {
        return None;
    };
    Some(match status.code()? {
        _ if command::has_unset_variable(error) => {
            "correct the variable name, or write `${NAME-}` if it may be unset"
        }
        2 if error.mentions("syntax error") => "correct the command's syntax",
        126 => "make the program executable",
        127 => "install the program, or correct its name",
        141 => {
            "a program such as `head` or `grep -q` closed a pipe early. To allow this, start the \
             command with `set +o pipefail`"
        }
        255 => {
            "exit code 255 usually means that ssh could not connect. Check that the machine is \
             running and reachable"
        }
        _ => return None,
    })
}

/// Returns the environment variables for a procedure on this host.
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

    /// Runs a procedure in a local shell, using the script that a machine would receive.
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
    fn evaluate_distinguishes_failures_from_errors() {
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
    fn bash_does_not_wait_for_background_processes() {
        let shell = bash("sleep 600 &", Path::new(""), &[]);
        let shell = shell.timeout(std::time::Duration::from_secs(120));
        shell.run(&CancellationToken::new()).unwrap();
    }

    #[test]
    fn on_machine_removes_files_and_ignores_background_processes() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("a.txt"), "").unwrap();
        // The background loop exits when its stdout is closed.
        let command = "while echo; do sleep 0.5; done &\nrealpath ./a.txt";
        let script = on_machine(command, Strictness::On, directory.path());
        // Like ssh, this waits until stdout is closed.
        let shell = Command::new("bash").stdin(script.unwrap());
        let output = shell.run(&CancellationToken::new()).unwrap();
        let copy = Path::new(output.stdout.trim());
        assert!(copy.ends_with("a.txt"));
        let wait = Command::new("bash").args(["-c", r#"while [ -e "$0" ]; do sleep 0.1; done"#]);
        let wait = wait.arg(copy.parent().unwrap());
        wait.run(&CancellationToken::new()).unwrap();
    }

    #[test]
    fn fails_with_accepts_only_the_expected_error() {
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
    fn cleanup_procedures_continue_after_errors() {
        assert_eq!(
            verdict(&Procedure {
                cleans_up: true,
                ..procedure("false; true")
            }),
            Passed
        );
    }
}
