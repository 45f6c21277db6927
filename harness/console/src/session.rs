//! The console's command loop. It runs instead of a scenario's steps, or after a failure.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
use quorate_engine::failure::{Failure, Result, run_error};
use quorate_engine::scenario::{Action, Step, StepSource};
use quorate_engine::{Console, Controls};
use quorate_model::event::EventKind;
use quorate_model::text::format_duration;
use quorate_syntax::{Node, Problems, Rendering, Scope};

use crate::command::{Command, error, yaml};
use crate::frontend::Frontend;
use crate::save::{self, TypedStep};

/// On an existing cluster, faults are reverted after this long without input.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// How often the cluster view is refreshed.
const REFRESH_INTERVAL: Duration = Duration::from_millis(400);

/// A console that reads its commands from a frontend.
#[derive(Debug)]
pub(crate) struct Interpreter<F>(pub(crate) F);

#[async_trait(?Send)]
impl<F: Frontend> Console for Interpreter<F> {
    async fn instead_of_steps(&self, controls: Controls<'_>) -> Result<()> {
        let mut session = Session::new(controls, &self.0);
        let ended = match session
            .run("Type a step such as `kill: etcd-leader`, or type `help`.")
            .await
        {
            Ok(()) => session.restore().await,
            Err(failure) => Err(failure),
        };
        session.result.and(ended)
    }

    async fn after_failure(&self, controls: Controls<'_>, failure: &Failure) {
        let mut session = Session::new(controls, &self.0);
        let greeting = format!(
            "The run has stopped: {}\nInjected faults are still active. Type a step, `why` for a diagnosis, or `quit`.",
            failure.reason()
        );
        if let Err(Failure::Error(problem)) = session.run(&greeting).await {
            controls.recorder.notice(problem);
        }
        controls.recorder.record(EventKind::Caveat {
            message: "the run continued in the console after this failure; measurements end at the failure".to_owned(),
        });
    }
}

/// Closes the frontend on drop.
struct CloseGuard<'a>(&'a dyn Frontend);

impl Drop for CloseGuard<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// The reason that a line was rejected, formatted for display.
type Rejection = String;

struct Session<'a> {
    controls: Controls<'a>,
    frontend: &'a dyn Frontend,
    scope: Scope,
    typed: Vec<TypedStep>,
    /// The files saved in this session, which are the only ones that `save` may overwrite.
    saved: Vec<PathBuf>,
    /// The first failure.
    result: Result<()>,
    is_over: bool,
}

impl<'a> Session<'a> {
    fn new(controls: Controls<'a>, frontend: &'a dyn Frontend) -> Self {
        Self {
            controls,
            frontend,
            scope: Scope {
                runs: true,
                ..controls.scenario.scope.clone()
            },
            typed: Vec::new(),
            saved: Vec::new(),
            result: Ok(()),
            is_over: false,
        }
    }

    /// Displays the cluster and runs commands until the user quits or the run is interrupted.
    async fn run(&mut self, greeting: &str) -> Result<()> {
        let Self {
            controls, frontend, ..
        } = *self;
        flush().await;
        let _opened = CloseGuard(frontend);
        frontend
            .open(&controls.scenario.cluster)
            .map_err(|error| run_error(format!("cannot open the console: {error}")))?;
        frontend.say(greeting);
        if self.scope.is_existing_cluster {
            frontend.say(&format!(
                "All faults are reverted after {} without input.",
                format_duration(IDLE_TIMEOUT)
            ));
        }
        tokio::select! {
            never = refresh_view(controls, frontend) => match never {},
            ended = self.run_commands() => ended,
        }
    }

    async fn run_commands(&mut self) -> Result<()> {
        while !self.is_over {
            let line = tokio::select! {
                biased;
                () = self.controls.cancel.cancelled() => return Err(Failure::Interrupted),
                line = self.frontend.read() => line,
                () = tokio::time::sleep(IDLE_TIMEOUT), if self.scope.is_existing_cluster => {
                    self.revert_faults_when_idle().await;
                    continue;
                }
            };
            let Some(line) = line else { break };
            let executed = self.execute(&line).await;
            flush().await;
            if let Err(rejection) = executed {
                self.frontend.say(rejection.trim_end());
                self.record_failure(run_error(format!("the console rejected `{}`", line.trim())));
            }
        }
        Ok(())
    }

    async fn execute(&mut self, line: &str) -> Result<(), Rejection> {
        match Command::parse(line, self.controls.scenario.directory())? {
            Command::Nothing => {}
            Command::Help => self.frontend.say(include_str!("help.txt").trim_end()),
            Command::Quit => self.is_over = true,
            Command::Why => {
                for (label, text) in self.controls.diagnose().await.lines() {
                    self.frontend.say(&format!("{label:<12} {text}"));
                }
            }
            Command::Save(path) => self.save(&path)?,
            Command::Probe(node) => _ = self.take(node, true).await?,
            Command::Step(node) => _ = self.take(node, false).await?,
        }
        Ok(())
    }

    /// Keeps the first failure for the verdict. Errors count only for piped input: a user can
    /// correct a rejected step, but a script would silently continue without it.
    fn record_failure(&mut self, failure: Failure) {
        let counts = match failure {
            Failure::Failed(_) | Failure::Violated(_) => true,
            Failure::Unhealthy(_) | Failure::Error(_) => !self.frontend.is_interactive(),
            Failure::Interrupted => false,
        };
        if counts && self.result.is_ok() {
            self.result = Err(failure);
        }
    }

    /// Validates and runs a step. The outer error is a rejection; the inner one is the step's
    /// result.
    async fn take(&mut self, node: Node, adds_client: bool) -> Result<Result<()>, Rejection> {
        let controls = self.controls;
        let (step, warnings) = controls
            .parse(&node, &mut self.scope)
            .map_err(render_problems)?;
        if !warnings.is_empty() {
            self.frontend.say(render_problems(warnings).trim_end());
        }
        controls.admit(&step).await.map_err(render_failure)?;
        let began = controls.recorder.now();
        let result = self.run_step(&step).await;
        self.typed.push(TypedStep {
            node,
            step,
            period: began..controls.recorder.now(),
            has_passed: result.is_ok(),
            adds_client,
        });
        if let Err(failure) = &result {
            self.record_failure(failure.clone());
        }
        Ok(result)
    }

    /// Runs a step. The first Ctrl-C stops a check or a command, but lets a fault finish injecting.
    /// A second Ctrl-C ends the run, which reverts the fault.
    async fn run_step(&self, step: &Step) -> Result<()> {
        let cancel = self.controls.cancel;
        let stop = cancel.child_token();
        let interruptions = pin!(async {
            self.frontend.interruption().await;
            if matches!(step.action, Action::Fault(_)) {
                self.frontend.say(
                    "Fault injection cannot be interrupted. Press Ctrl-C again to revert the fault and quit.",
                );
            } else {
                stop.cancel();
            }
            self.frontend.interruption().await;
            cancel.cancel();
            std::future::pending::<Infallible>().await
        });
        tokio::select! {
            done = self.controls.run(step, &stop) => done,
            never = interruptions => match never {},
        }
    }

    fn save(&mut self, path: &Path) -> Result<(), Rejection> {
        let Controls {
            scenario, monitor, ..
        } = self.controls;
        if scenario.steps_from != StepSource::Console {
            return Err(error(
                "`save` is unavailable because this run was started from a scenario file",
                "add your steps to that file",
            ));
        }
        let mut path = path.to_owned();
        if path.extension().is_none() {
            path.set_extension("yaml");
        }
        if path.symlink_metadata().is_ok() && !self.saved.contains(&path) {
            return Err(error(
                &format!("{} already exists", path.display()),
                "choose another name",
            ));
        }
        self.saved.push(path.clone());
        self.frontend.say(&save::write(
            &path,
            scenario,
            &self.typed,
            &monitor.history(),
        )?);
        Ok(())
    }

    async fn revert_faults_when_idle(&mut self) {
        if self.has_faults() {
            self.controls.recorder.notice(format!(
                "reverting all faults after {} without input",
                format_duration(IDLE_TIMEOUT)
            ));
        }
        for problem in self.controls.revert_all().await {
            self.controls
                .recorder
                .notice(format!("cannot revert {problem}"));
        }
    }

    fn has_faults(&self) -> bool {
        self.controls
            .monitor
            .history()
            .injected()
            .any(|fault| fault.over.is_none())
    }

    /// Reverts all faults with a `restore` step, so that the final health check verifies recovery.
    async fn restore(&mut self) -> Result<()> {
        if !self.has_faults() {
            return Ok(());
        }
        let step = yaml("restore: machines", Path::new("")).map_err(run_error)?;
        self.take(step, false).await.map_err(run_error)?
    }
}

async fn refresh_view(controls: Controls<'_>, frontend: &dyn Frontend) -> Infallible {
    loop {
        frontend.show(&controls.scenario.cluster, &controls.monitor.history());
        tokio::time::sleep(REFRESH_INTERVAL).await;
    }
}

/// Yields to the task that prints events, so that the console's output appears after them.
async fn flush() {
    tokio::task::yield_now().await;
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn render_problems(problems: Problems) -> Rejection {
    problems.render(Rendering::Fancy)
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn render_failure(failure: Failure) -> Rejection {
    format!("error: {}", failure.reason())
}
