//! Runs the user's procedures while the cluster is observed.

use std::io::Write;
use std::path::Path;

use futures::future::join_all;
use jiff::Timestamp;
use quorate_engine::failure::{Failure, Result, broken};
use quorate_machines::access::Recipient;
use quorate_machines::process::{Command, ProcessError};
use quorate_model::event::{EventKind, FileRole};
use quorate_model::problem::Problem;
use quorate_model::{MachineName, output};
use quorate_steps::procedure::Procedure;
use quorate_syntax::command;
use tokio_util::sync::CancellationToken;

use super::render::HELM_OVERRIDES;
use super::secrets;
use super::testbed::Testbed;

/// Runs a procedure on this host or on machines. Its output goes to the evidence, to files that
/// begin with `name`.
pub(super) async fn run(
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
    testbed.active.touch(all.iter(), true);
    let since = Some(Timestamp::now());
    let ended = work.await;
    testbed.active.touch(all.iter(), false);
    let machines = on.unwrap_or(&all).iter().map(ToString::to_string).collect();
    testbed.recorder.record(EventKind::Procedure {
        machines,
        at_once: procedure.at_once,
        since,
    });
    // The reason quotes the output, which may have a Secret that the command has just created.
    if let Err(Failure::Failed(_) | Failure::Broken(_)) = ended {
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
        .log(testbed.folder.path().join(log))
        .deadline(testbed.fleet.timeout(procedure.within));
    if testbed.scenario.steps_from.has_console() {
        command = command.on_line(|line| _ = writeln!(output::stderr(), "{line}"));
    }
    judge(procedure, command.run_async(cancel).await.map(drop))
}

/// Which errors end a command.
#[derive(Debug, Clone, Copy)]
enum Strictness {
    /// None.
    Off,
    /// Any, but of a pipeline only that of the last program.
    Errexit,
    /// Any.
    Pipefail,
}

impl Strictness {
    fn of(procedure: &Procedure) -> Self {
        // Cleaning up goes on after an error, and the script of an upgrade is Quorate's own.
        match procedure.cleans_up || procedure.upgrade.is_some() {
            true => Self::Off,
            false => Self::Pipefail,
        }
    }

    /// What the shell gets.
    fn script(self, command: &str) -> String {
        match self {
            Self::Off => command.to_owned(),
            Self::Errexit => command::strict(command, false),
            Self::Pipefail => command::strict(command, true),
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
    let folder = testbed.scenario.folder();
    let Some(machine) = on else {
        return Ok(bash(&strictness.script(command), folder, &variables(testbed)?).label(title));
    };
    let script = testbed.exports(machine) + &on_machine(command, strictness, folder)?;
    let session = testbed.fleet.ssh(machine).map_err(broken)?;
    Ok(session
        .script(&script, &[])
        .label(format!("{title} on {machine}")))
}

/// What a machine gets for a command whose files are in this folder.
fn on_machine(command: &str, strictness: Strictness, folder: &Path) -> Result<String> {
    let files = command::files(command, folder).map_err(broken)?;
    for text in files.values() {
        quorate_model::secret::learn(text);
    }
    Ok(command::on_machine(command, &files, |it| {
        strictness.script(it)
    }))
}

/// The shell for the commands of a check, which run as those of a `run` step.
pub(super) fn strict(
    testbed: &Testbed,
    command: &str,
    on: Option<&MachineName>,
) -> Result<Command> {
    // With `pipefail`, `! a | grep -q b` would succeed whenever grep closes the pipe early.
    shell(testbed, command, Strictness::Errexit, on)
}

/// Bash commands for this host that stop at the first error, and have the variables of a procedure.
pub(super) fn strict_on_host(testbed: &Testbed, command: &str, folder: &Path) -> Result<Command> {
    let shell = bash(
        &Strictness::Pipefail.script(command),
        folder,
        &variables(testbed)?,
    );
    Ok(shell.label(command::title(command)))
}

fn bash(text: &str, folder: &Path, variables: &[(String, String)]) -> Command {
    // If the text were an argument, a `pgrep --full` in it would find this shell.
    Command::new("bash")
        .args(["-c", r#"eval "unset QUORATE_TEXT; $QUORATE_TEXT""#])
        .envs([("QUORATE_TEXT".to_owned(), text.to_owned())])
        .dir(Path::new(".").join(folder))
        .envs(variables.iter().cloned())
        .kill_leftovers()
}

/// What the end of a command says about the cluster. One that could not do its work says nothing.
fn judge(procedure: &Procedure, ended: Result<(), ProcessError>) -> Result<()> {
    let error = match ended {
        Ok(()) if procedure.fails_with.is_some() => {
            return Err(Failure::Failed(format!(
                "{} succeeded, but it must fail",
                procedure.title()
            )));
        }
        Ok(()) => return Ok(()),
        Err(ProcessError::Cancelled { .. }) => return Err(Failure::Interrupted),
        Err(error @ ProcessError::Deadline { .. }) => {
            return Err(Failure::Failed(error.to_string()));
        }
        Err(error) => error,
    };
    let ProcessError::Status { status, .. } = &error else {
        return Err(broken(error));
    };
    let fix = match status.code() {
        Some(126) => "make the program executable",
        Some(127) => "install the program, or correct its name",
        Some(141) => {
            "a program such as `head` has closed a pipe early: begin the command with `set -e` to allow that"
        }
        Some(2) if error.mentions("syntax error") => "correct the command",
        Some(255) => {
            "ssh ends like this when it has no connection: check that the machine runs and can be reached"
        }
        _ if procedure
            .fails_with
            .as_ref()
            .is_some_and(|text| error.mentions(text)) =>
        {
            return Ok(());
        }
        _ => return Err(Failure::Failed(error.to_string())),
    };
    Err(broken(Problem::new(error, fix)))
}

/// The environment variables of a procedure on this host.
fn variables(testbed: &Testbed) -> Result<Vec<(String, String)>> {
    let logins = testbed.fleet.logins();
    let config = logins.join("config");
    std::fs::write(
        &config,
        format!("Include \"{}/*.conf\"\n", logins.display()),
    )
    .map_err(broken)?;
    let kubeconfig = testbed
        .access
        .hand_out(Recipient::Command)
        .map_err(broken)?;
    let mut variables = vec![
        ("KUBECONFIG".to_owned(), kubeconfig.display().to_string()),
        ("SSH_CONFIG".to_owned(), config.display().to_string()),
    ];
    variables.extend(HELM_OVERRIDES.map(|name| (name.to_owned(), String::new())));
    variables.extend(testbed.variables());
    variables.extend(quorate_machines::proxy::bypass(&testbed.scenario.topology));
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use quorate_model::event::Verdict;
    use quorate_model::event::Verdict::{Broken, Failed, Passed};

    use super::*;

    /// Runs a procedure with a real shell, which gets the same text as one on a machine.
    fn verdict(procedure: &Procedure) -> Verdict {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("script.sh"), "exit \"$1\"\n").unwrap();
        std::fs::write(
            folder.path().join("strict.sh"),
            "#!/bin/sh -e\nfalse\ntrue\n",
        )
        .unwrap();
        let script = on_machine(&procedure.command, Strictness::of(procedure), folder.path());
        let shell = bash(&script.unwrap(), Path::new(""), &[]);
        let ended = shell.on_line(|_| {}).run(&CancellationToken::new());
        judge(procedure, ended.map(drop)).map_or_else(|failure| failure.verdict(), |()| Passed)
    }

    fn procedure(command: &str) -> Procedure {
        Procedure {
            command: command.to_owned(),
            within: std::time::Duration::from_secs(60),
            ..Procedure::default()
        }
    }

    #[test]
    fn every_line_of_a_command_counts_and_its_own_mistakes_are_not_blamed_on_the_cluster() {
        for (command, expected) in [
            ("true", Passed),
            ("false\necho done", Failed),
            ("false; true", Failed),
            ("false | cat", Failed),
            ("false || true", Passed),
            ("set -x\nfalse | cat", Failed),
            ("! true\necho done", Failed),
            ("false && true\necho done", Failed),
            ("false &&\n  true ||\n  true \\\n  false", Passed),
            ("x=$(false; echo done)", Failed),
            ("set +e\nfalse\n\n# a comment\n[ $? = 1 ]", Passed),
            (
                "grep -q '! a' <<END\n! a\n\nEND\nif false; then\n  false\nfi\n# the end",
                Passed,
            ),
            ("f() {\n  return 1\n}\n! f", Passed),
            ("set -e\nyes | head -n 1", Passed),
            ("yes | head -n 1", Broken),
            ("./script.sh 0\nfalse\ntrue", Failed),
            ("./script.sh 3; true", Failed),
            ("./script.sh 0", Passed),
            ("true\n./script.sh 0 && ./script.sh 3", Failed),
            ("./strict.sh", Failed),
            ("timeout 60 ./script.sh 0", Passed),
            ("cd /\nsh -c './script.sh 3'", Failed),
            ("! grep -q exit ./script.sh", Failed),
            ("data=@./script.sh; test -e ${data#@}", Passed),
            ("./missing.sh", Broken),
            ("! ./missing.sh", Broken),
            ("! /dev/null", Broken),
            ("! timeout 5 no-such-program", Broken),
            ("! yes | grep -q y", Broken),
            ("if yes | grep -q y; then false; fi", Broken),
            ("! echo y | grep -q n", Passed),
            ("no-such-program list", Broken),
            ("! no-such-program", Broken),
            ("until no-such-program; do sleep 1; done", Broken),
            ("echo \"$(no-such-program)\"", Broken),
            ("command -v no-such-program || true", Passed),
            ("/dev/null", Broken),
            ("if true", Broken),
            ("false\necho \"a", Broken),
            ("! (no-such-program)", Broken),
            ("exit 255", Broken),
            ("sh -c 'exit 255' || [[ a = b ]]", Failed),
            ("true &&\n  ! sh -c 'exit 255'", Broken),
            ("sh -c 'exit 255' | grep a", Broken),
            ("f() { sh -c 'exit 255' | grep a; }\nf", Broken),
            ("a=$(sh -c 'exit 255' | grep a)", Broken),
            ("/dev/null | grep a", Broken),
            ("set +e\nsh -c 'exit 255' | grep a\ntrue", Passed),
            ("! sh -c 'exit 255'", Broken),
            ("# why\n! sh -c \\\n  'exit 255'", Broken),
            ("while sh -c 'exit 255'; do :; done", Passed),
            ("set -e\nfalse | cat\nexit \"${PIPESTATUS[0]}\"", Failed),
            ("grep -qs its-own-text /proc/$$/cmdline", Failed),
            ("sh <<END\nset -e\nEND\nfalse | cat", Failed),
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
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("a.txt"), "").unwrap();
        // This helper ends when it loses its output.
        let command = "while echo; do sleep 0.5; done &\necho ./a.txt";
        let script = on_machine(command, Strictness::Pipefail, folder.path());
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
            ("no-such-program", Broken),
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
