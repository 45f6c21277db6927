//! Takes the runs of a batch, writes their reports, and compares them with a baseline.

use std::collections::BTreeSet;
use std::error::Error;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_model::comparison::Comparison;
use quorate_model::event::Verdict;
use quorate_model::output;
use quorate_reports::report::html::PAGE;
use quorate_reports::report::terminal::{Mode, Terminal};
use quorate_reports::report::{junit, regression};
use quorate_runner::Session;
use quorate_runner::cluster::HeldCluster;
use quorate_runner::results::{Baselines, Conclusion, Finished};
use tokio_util::sync::CancellationToken;

use crate::ledger::Ledger;
use crate::page::Page;
use crate::plan::{CompletedTask, Goal, Partition, Plan, Task};
use crate::store::Store;

/// The runs of one command or test.
#[derive(Debug)]
pub struct Batch {
    ledger: Ledger,
    /// A single run needs no folder but its own.
    store: Option<Store>,
    done: Vec<CompletedTask>,
    /// The baseline to compare the runs with.
    pub baselines: Baselines,
    /// No run begins once all runs together have taken this long.
    pub limit: Option<Duration>,
}

impl Batch {
    /// Starts a batch. Without a seed, it takes a random one.
    pub fn start(plan: Plan, seed: Option<u64>) -> Result<Self, Box<dyn Error>> {
        let store = plan.has_several_runs().then(Store::create).transpose()?;
        let ledger = Ledger {
            plan,
            seed: seed.unwrap_or_else(|| rand::random_range(0..1_000_000)),
            runs: Vec::new(),
        };
        store.iter().try_for_each(|store| store.save(&ledger))?;
        Ok(Self {
            ledger,
            store,
            done: Vec::new(),
            baselines: Baselines::default(),
            limit: None,
        })
    }

    /// Its folder, unless it has only one run.
    pub fn folder(&self) -> Option<&Path> {
        self.store.as_ref().map(|store| store.folder.as_path())
    }

    /// The directories of the finished runs.
    pub fn run_folders(&self) -> Vec<PathBuf> {
        self.done
            .iter()
            .map(|done| done.run.folder.clone())
            .collect()
    }

    /// The seed of its random choices.
    pub fn seed(&self) -> u64 {
        self.ledger.seed
    }

    /// The next task, unless the goal is reached or the time is up.
    pub fn next_task(&self) -> Option<Task> {
        let has_time = self.limit.is_none_or(|it| self.spent() < it);
        let next = || self.ledger.plan.next(self.ledger.seed, &self.done);
        has_time.then(next).flatten()
    }

    /// How long its runs have taken.
    fn spent(&self) -> Duration {
        self.done.iter().map(|it| it.run.summary.run.duration).sum()
    }

    /// The number of the next run, and the time that is left.
    fn progress(&self, task: &Task) -> String {
        let done = self.done.len();
        let minutes = |left: Duration| format!("{} min", (left.as_secs_f64() / 60.0).ceil());
        let mut text = format!("run {}", done + 1);
        let planned = self.ledger.plan.runs();
        text.extend(planned.map(|planned| format!(" of {planned}")));
        if let Some(planned) = planned.filter(|_| done > 0) {
            let left = self
                .spent()
                .mul_f64(planned.saturating_sub(done) as f64 / done as f64);
            text += &format!(", about {} left", minutes(left));
        } else if let Some(limit) = self.limit {
            text += &format!(
                ", up to {} left",
                minutes(limit.saturating_sub(self.spent()))
            );
        }
        format!("{text}: {}", self.ledger.plan.describe(task))
    }

    /// Takes runs until the goal is reached, the time is up, or `cancel` says so. `open` turns a
    /// task into a run. Each run passes its `cluster` on to the next, and the last one to the caller.
    pub async fn run(
        &mut self,
        mut open: impl FnMut(&Task) -> Result<Session, Box<dyn Error>>,
        cluster: &mut Option<HeldCluster>,
        mode: Mode,
        cancel: &CancellationToken,
    ) -> Result<(), Box<dyn Error>> {
        while !cancel.is_cancelled()
            && let Some(task) = self.next_task()
        {
            let session = open(&task)?;
            self.run_one(task, session, cluster, mode).await?;
        }
        Ok(())
    }

    /// Shows the run of a task until it has ended, and writes its report and the page.
    async fn run_one(
        &mut self,
        task: Task,
        session: Session,
        cluster: &mut Option<HeldCluster>,
        mode: Mode,
    ) -> Result<(), Box<dyn Error>> {
        let folder = session.path().to_owned();
        if let Some(store) = &self.store {
            let run = folder.file_name().unwrap_or_default().display();
            self.ledger.runs.push((run.to_string(), task.clone()));
            store.save(&self.ledger)?;
            say(&format!("\n{}", self.progress(&task)));
        }
        let run = Finished::run(session, cluster, Terminal::new(mode)).await?;
        self.done.push(CompletedTask { task, run });
        self.write_page().map(drop)
    }

    /// Writes the page, unless this is a single run.
    fn write_page(&self) -> Result<Option<Page>, Box<dyn Error>> {
        let Some(folder) = self.folder() else {
            return Ok(None);
        };
        let mut page = Page::of(&self.ledger.plan, &self.done, folder);
        let partition = self.ledger.plan.partition;
        if partition != Partition::default() {
            let note =
                format!("This is part {partition}. `quorate report --batch` merges the parts.");
            page.notes.insert(0, note);
        }
        Page::forget_findings(folder)?;
        page.write(folder)?;
        Ok(Some(page))
    }

    /// Compares the runs with the baseline, and prints the result. `summary` and `junit` are files
    /// for a Markdown summary and a JUnit report.
    pub fn report(
        &mut self,
        mode: Mode,
        summary: Option<&Path>,
        junit: Option<&Path>,
    ) -> Result<Conclusion, Box<dyn Error>> {
        let comparisons = self
            .baselines
            .compare(self.done.iter_mut().map(|done| &mut done.run))?;
        let page = self.write_page()?;
        if let Some(path) = summary {
            std::fs::write(path, self.markdown(page.as_ref(), &comparisons)?)?;
        }
        if let Some(path) = junit {
            let runs = self
                .done
                .iter()
                .map(|it| (&it.run.summary, &*it.run.folder));
            let plan = &self.ledger.plan;
            let missing = match &plan.goal {
                Goal::List(all) => all.len().saturating_sub(self.done.len()),
                _ => 0,
            };
            junit::write_batch(
                &runs.collect::<Vec<_>>(),
                &plan.skipped,
                missing,
                std::fs::File::create(path)?,
            )?;
        }
        self.print(mode, page.as_ref(), &comparisons)?;
        Ok(Conclusion::of(
            self.done.iter().map(|done| &done.run),
            &comparisons,
        ))
    }

    /// The command that saves the runs as baselines, if they repeat their scenarios.
    fn how_to_save(&self) -> Option<String> {
        let passed = self.done.iter().filter(|it| {
            matches!(it.task, Task::Listed(_)) && it.run.summary.verdict == Verdict::Passed
        });
        let (scenarios, ids): (BTreeSet<_>, Vec<_>) = passed
            .map(|it| &it.run.summary.run)
            .map(|it| (&it.scenario, it.id.as_str()))
            .unzip();
        (ids.len() > scenarios.len()).then(|| {
            format!(
                "to save these runs as a baseline: quorate compare --save baselines/ {}",
                ids.join(" ")
            )
        })
    }

    /// The report of a single run, or the page and the reports of listed runs that did not pass.
    fn markdown(
        &self,
        page: Option<&Page>,
        comparisons: &[Comparison],
    ) -> Result<String, Box<dyn Error>> {
        let mut text = page.map(Page::markdown).unwrap_or_default();
        text.extend(
            comparisons
                .iter()
                .filter(|_| page.is_some())
                .map(regression::markdown),
        );
        for CompletedTask { task, run } in &self.done {
            let has_passed = run.summary.headline() == Verdict::Passed.as_str();
            if page.is_none() || matches!(task, Task::Listed(_)) && !has_passed {
                text += &run.markdown()?;
            }
        }
        Ok(text)
    }

    fn print(
        &self,
        mode: Mode,
        page: Option<&Page>,
        comparisons: &[Comparison],
    ) -> Result<(), Box<dyn Error>> {
        let mut lines = Vec::new();
        if let Some((page, folder)) = page.zip(self.folder()) {
            lines.push(String::new());
            lines.extend(page.lines(Some(folder)));
            lines.push(format!("\nthe page: {}", folder.join(PAGE).display()));
            lines.extend(self.how_to_save().filter(|_| comparisons.is_empty()));
        }
        for comparison in comparisons {
            if mode == Mode::Quiet {
                let verdict = regression::verdict(comparison).into_iter();
                lines.extend(verdict.map(|line| format!("{}: {line}", comparison.scenario)));
            } else {
                lines.push(String::new());
                lines.extend(regression::lines(comparison));
            }
        }
        for line in lines {
            writeln!(output::stderr(), "{line}")?;
        }
        Ok(())
    }
}

fn say(line: &str) {
    let _ = writeln!(output::stderr(), "{line}");
}
