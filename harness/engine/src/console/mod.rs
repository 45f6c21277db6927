//! Takes the steps that a person types: instead of those of a file, or after one of them has failed.
//!
//! A [`Console`] shows the cluster and reads lines. `command` says what a line asks for, the `diary`
//! remembers the steps, and `save` turns them into a scenario.

mod command;
mod diary;
mod save;

use std::convert::Infallible;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use async_trait::async_trait;
pub use command::{COMMANDS, PROBES};
use command::{Command, error, yaml};
use diary::{Diary, Entry};
use quorate_model::Cluster;
use quorate_model::event::{EventKind, NO_LINE};
use quorate_model::history::History;
use quorate_model::text::format_duration;
use quorate_syntax::{Node, Problems, Rendering, Scope};

use crate::failure::{Failure, Result, broken};
use crate::scenario::{Action, Step, StepSource, added_clients, next_step};
use crate::{Engine, plan};

/// After this long without a line, the console ends its faults on a cluster of the user's.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30 * 60);
/// How often the console gets the state of the cluster.
const REFRESH_INTERVAL: Duration = Duration::from_millis(400);

/// Where a person sees the cluster and types steps.
#[async_trait(?Send)]
pub trait Console: Debug {
    /// Takes over the terminal.
    fn open(&self, cluster: &Cluster) -> std::io::Result<()>;

    /// Gives the terminal back.
    fn close(&self);

    /// Whether somebody sees mistakes, and can correct them.
    fn is_attended(&self) -> bool;

    /// Shows the cluster as it is now.
    fn show(&self, cluster: &Cluster, history: &History);

    /// Shows a text that is not a part of the run's log.
    fn say(&self, text: &str);

    /// The next line, or `None` at the end of the input. No line is lost if this is dropped.
    async fn read(&self) -> Option<String>;

    /// Waits until the person wants to stop the step that is under way.
    async fn interruption(&self);
}

/// Takes typed steps until the person quits, and then ends all faults. Fails if a step has failed.
pub(crate) async fn instead_of_steps(engine: &Engine<'_>, console: &dyn Console) -> Result<()> {
    let mut session = Session::new(engine, console);
    let ended = match session
        .run("Type a step, such as `kill: etcd-leader`, or `help`.")
        .await
    {
        Ok(()) => session.restore().await,
        Err(failure) => Err(failure),
    };
    session.result.and(ended)
}

/// Lets the person look around after a failure. Nothing that they do makes the run pass.
pub(crate) async fn after_failure(engine: &Engine<'_>, console: &dyn Console, failure: &Failure) {
    let mut session = Session::new(engine, console);
    let greeting = format!(
        "The run has stopped: {}\nIts faults are still active. {}",
        failure.reason(),
        session.ways_on()
    );
    if let Err(Failure::Broken(problem)) = session.run(&greeting).await {
        engine.recorder.notice(problem);
    }
    engine.recorder.record(EventKind::Caveat {
        message: "the run went on by hand after this failure; outages and other times were measured only until then".to_owned(),
    });
}

/// Closes the console however the session ends.
struct Opened<'a>(&'a dyn Console);

impl Drop for Opened<'_> {
    fn drop(&mut self) {
        self.0.close();
    }
}

/// Why a line was not carried out, ready to be shown.
type Refusal = String;

struct Session<'a> {
    engine: &'a Engine<'a>,
    console: &'a dyn Console,
    scope: Scope,
    diary: Diary,
    /// The files that `save` has written. It replaces no others.
    saved: Vec<PathBuf>,
    /// The first failure.
    result: Result<()>,
    is_over: bool,
}

impl<'a> Session<'a> {
    fn new(engine: &'a Engine<'a>, console: &'a dyn Console) -> Self {
        Self {
            engine,
            console,
            scope: Scope {
                runs: true,
                ..engine.scenario.scope.clone()
            },
            diary: Diary::default(),
            saved: Vec::new(),
            result: Ok(()),
            is_over: false,
        }
    }

    /// Shows the cluster and follows commands, until the person quits or the run is interrupted.
    async fn run(&mut self, greeting: &str) -> Result<()> {
        let Self {
            engine, console, ..
        } = *self;
        engine.is_by_hand.set(true);
        engine.recorder.record(EventKind::ConsoleOpened);
        flush().await;
        let _opened = Opened(console);
        console
            .open(&engine.scenario.cluster)
            .map_err(|error| broken(format!("cannot open the console: {error}")))?;
        console.say(greeting);
        if self.scope.attached {
            console.say(&format!(
                "All faults end if you type nothing for {}.",
                format_duration(IDLE_TIMEOUT)
            ));
        }
        tokio::select! {
            never = keep_showing(engine, console) => match never {},
            ended = self.follow_commands() => ended,
        }
    }

    async fn follow_commands(&mut self) -> Result<()> {
        while !self.is_over {
            let line = tokio::select! {
                biased;
                () = self.engine.cancel.cancelled() => return Err(Failure::Interrupted),
                line = self.console.read() => line,
                () = tokio::time::sleep(IDLE_TIMEOUT), if self.scope.attached => {
                    self.end_forgotten_faults().await;
                    continue;
                }
            };
            let Some(line) = line else { break };
            let followed = self.follow(&line).await;
            flush().await;
            if let Err(refusal) = followed {
                self.console.say(refusal.trim_end());
                self.note(broken(format!("the console has refused `{}`", line.trim())));
            }
        }
        Ok(())
    }

    async fn follow(&mut self, line: &str) -> Result<(), Refusal> {
        match Command::parse(line, self.engine.scenario.folder())? {
            Command::Nothing => {}
            Command::Help => self.console.say(include_str!("help.txt").trim_end()),
            Command::Quit => self.is_over = true,
            Command::Why => {
                for (label, text) in self.engine.diagnose().await.lines() {
                    self.console.say(&format!("{label:<12} {text}"));
                }
            }
            Command::Save(path) => self.save(&path)?,
            Command::Retry(number) => self.retry(number).await?,
            Command::Continue => self.go_on().await?,
            Command::Clients(node) => self.add_clients(&node).await?,
            Command::Probe(node) => self.take(node, "").await?.adds_client = true,
            Command::Step(node) => _ = self.take(node, "").await?,
        }
        Ok(())
    }

    /// Remembers a failure for the verdict. A person sees that a step could not be taken, but
    /// a script would go on without it.
    fn note(&mut self, failure: Failure) {
        let counts = match failure {
            Failure::Failed(_) | Failure::Violated(_) => true,
            Failure::Broken(_) => !self.console.is_attended(),
            Failure::Interrupted => false,
        };
        if counts && self.result.is_ok() {
            self.result = Err(failure);
        }
    }

    /// Takes a step, unless it cannot work. `origin` is added to its title.
    async fn take(&mut self, node: Node, origin: &str) -> Result<&mut Entry, Refusal> {
        let engine = self.engine;
        let step = self.read(&node).await?;
        let heading = engine.plan_step(
            format!("{step}{origin}"),
            NO_LINE,
            step.expects(),
            // The session goes on after a failure, so a known one must not excuse it.
            None,
        );
        let mut entry = Entry::begin(node, step.clone(), &self.scope, engine);
        let work = engine.as_step(&heading, async |span| {
            engine.step(heading.index, &step, span).await
        });
        let ended = self.until_stopped(&step, Box::pin(work)).await;
        entry.end(heading.index, &ended, &engine.monitor.history());
        if let Err(failure) = ended {
            self.note(failure);
        }
        Ok(self.diary.add(entry))
    }

    async fn read(&mut self, node: &Node) -> Result<Step, Refusal> {
        let Engine {
            scenario,
            monitor,
            world,
            ..
        } = self.engine;
        let (step, warnings) =
            next_step(node, &mut self.scope, &monitor.history()).map_err(shown)?;
        if !warnings.is_empty() {
            self.console.say(shown(warnings).trim_end());
        }
        plan::check_now(&scenario.cluster, &monitor.history(), &step)
            .map_err(|problem| format!("error: {problem}"))?;
        world
            .admit(&step)
            .await
            .map_err(|failure| format!("error: {}", failure.reason()))?;
        Ok(step)
    }

    /// Awaits the work of a step. One interruption stops a check or a command. A fault is never left
    /// half done: it goes on, and a second interruption ends the run, which reverts it.
    async fn until_stopped<T>(&self, step: &Step, work: impl Future<Output = T>) -> T {
        let Engine { cancel, stop, .. } = self.engine;
        stop.replace(cancel.child_token());
        let interruptions = pin!(async {
            self.console.interruption().await;
            if matches!(step.action, Action::Fault(_)) {
                self.console.say(
                    "This step cannot stop halfway. Press Ctrl-C again to revert it and quit.",
                );
            } else {
                stop.borrow().cancel();
            }
            self.console.interruption().await;
            cancel.cancel();
            std::future::pending::<Infallible>().await
        });
        let done = tokio::select! {
            done = work => done,
            never = interruptions => match never {},
        };
        stop.replace((*cancel).clone());
        done
    }

    async fn add_clients(&mut self, node: &Node) -> Result<(), Refusal> {
        let mut scope = self.scope.clone();
        let specs = added_clients(node, &mut scope).map_err(shown)?;
        tokio::select! {
            added = self.engine.world.add_clients(&specs) => {
                added.map_err(|failure| format!("error: {}", failure.reason()))?;
            }
            () = self.console.interruption() => return Ok(()),
        }
        self.scope = scope;
        self.engine
            .added
            .borrow_mut()
            .extend(specs.into_iter().map(|it| it.name));
        self.diary.clients_follow_command |= self
            .diary
            .entries
            .iter()
            .any(|it| matches!(it.step.action, Action::Run(_)));
        self.diary
            .clients
            .extend_from_slice(node.entries().unwrap_or_default());
        Ok(())
    }

    fn save(&mut self, path: &Path) -> Result<(), Refusal> {
        let Engine {
            scenario, monitor, ..
        } = self.engine;
        if scenario.steps_from != StepSource::Console {
            return Err(error(
                "this run has a file already",
                "add your steps there, and type `retry`",
            ));
        }
        let mut path = path.to_owned();
        if path.extension().is_none() {
            path.set_extension("yaml");
        }
        if path.symlink_metadata().is_ok() && !self.saved.contains(&path) {
            return Err(error(
                &format!("{} exists already", path.display()),
                "choose another name",
            ));
        }
        self.saved.push(path.clone());
        self.console.say(&save::write(
            &path,
            scenario,
            &self.diary,
            &monitor.history(),
        )?);
        Ok(())
    }

    /// The steps that the file has now, perhaps after a correction.
    fn steps_of_file(&self) -> Result<Vec<Node>, Refusal> {
        if self.engine.scenario.steps_from == StepSource::Console {
            return Err(error(
                "no run has stopped here",
                "start one with `quorate run --console FILE`",
            ));
        }
        self.engine.scenario.steps_on_disk().map_err(shown)
    }

    async fn retry(&mut self, number: Option<usize>) -> Result<(), Refusal> {
        let steps = self.steps_of_file()?;
        let number = number.unwrap_or(self.steps_begun().max(1));
        if !(1..=steps.len()).contains(&number) {
            return Err(error(
                &format!("the file has no step {number}"),
                &format!("write a number from 1 to {}", steps.len()),
            ));
        }
        self.take_from_file(&steps, number - 1).await?;
        self.console.say(&self.ways_on());
        Ok(())
    }

    /// Takes the rest of the file's steps. The session ends if all of them pass.
    async fn go_on(&mut self) -> Result<(), Refusal> {
        let steps = self.steps_of_file()?;
        for index in self.steps_begun()..steps.len() {
            if !self.take_from_file(&steps, index).await? {
                self.console.say(&self.ways_on());
                return Ok(());
            }
        }
        self.is_over = true;
        Ok(())
    }

    /// Returns whether the step has passed.
    async fn take_from_file(&mut self, steps: &[Node], index: usize) -> Result<bool, Refusal> {
        self.engine.position.set(Some(index));
        let origin = format!(", step {} of the file", index + 1);
        let has_passed = self
            .take(steps[index].clone(), &origin)
            .await?
            .result
            .is_ok();
        flush().await;
        Ok(has_passed && !self.engine.stop.borrow().is_cancelled())
    }

    /// How far the run has come in its file.
    fn steps_begun(&self) -> usize {
        self.engine.position.get().map_or(0, |index| index + 1)
    }

    fn ways_on(&self) -> String {
        let number = self.steps_begun().max(1);
        format!(
            "`retry` reads step {number} from the file again, `continue` takes the steps after it, and `quit` ends the run."
        )
    }

    async fn end_forgotten_faults(&mut self) {
        if self.has_faults() {
            self.engine.recorder.notice(format!(
                "ending all faults, because nothing was typed for {}",
                format_duration(IDLE_TIMEOUT)
            ));
        }
        // Unlike `restore`, this also ends a fault whose step has failed halfway.
        let machines = Vec::from_iter(self.engine.scenario.cluster.machines.keys().cloned());
        for problem in self.engine.world.revert(&machines, &[]).await.failed {
            self.engine
                .recorder
                .notice(format!("cannot revert {problem}"));
        }
    }

    fn has_faults(&self) -> bool {
        self.engine
            .monitor
            .history()
            .injected()
            .any(|it| it.over.is_none())
    }

    /// Ends all faults as a step, so that the recovery is checked.
    async fn restore(&mut self) -> Result<()> {
        if !self.has_faults() {
            return Ok(());
        }
        let step = yaml("restore: machines", Path::new("")).map_err(broken)?;
        self.take(step, "").await.map_err(broken)?.result.clone()
    }
}

async fn keep_showing(engine: &Engine<'_>, console: &dyn Console) -> Infallible {
    loop {
        console.show(&engine.scenario.cluster, &engine.monitor.history());
        tokio::time::sleep(REFRESH_INTERVAL).await;
    }
}

/// Lets the task that prints events catch up, so that the console's own lines come after them.
async fn flush() {
    tokio::task::yield_now().await;
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn shown(problems: Problems) -> Refusal {
    problems.render(Rendering::Fancy)
}
