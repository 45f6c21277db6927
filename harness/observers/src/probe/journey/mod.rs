//! Repeats a user's command or closure against a site, and records each execution as one request.

mod command;
mod proxy;
#[cfg(test)]
mod tests;
mod visit;

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

pub use command::JourneyCommand;
use quorate_model::secret::{self, Given};
use quorate_model::text::format_duration;
use tokio_util::sync::CancellationToken;
pub use visit::{JourneyClosure, Visit, VisitResult};

use super::answer::NoAnswer;
use super::entrance::Entrance;
use super::sampler::Sampler;

/// The number of characters that an error quotes from the end of an execution's output.
const MAX_QUOTE: usize = 300;
const BYPASSED: &str = "it succeeded without connecting to its site; use a tool that reads \
                        `$http_proxy`, or connect to `$HOST` and `$PORT`";

/// A journey that is ready to run.
pub struct JourneyClient {
    /// What an execution runs.
    pub code: JourneyCode,
    /// The way to the site.
    pub entrance: Entrance,
    /// The values from Secrets, by name.
    pub env: BTreeMap<String, String>,
    /// The other values that the journey is given, which its errors must not reveal.
    pub inputs: Vec<String>,
    /// The time after which an execution is killed.
    pub timeout: Duration,
    /// The ID of the run, with which the ID of each execution begins.
    pub run: String,
}

/// The implementation of a journey.
pub enum JourneyCode {
    /// A command on the host.
    Command(Box<JourneyCommand>),
    /// A closure of a Rust test.
    Closure(JourneyClosure),
}

/// How an execution ended.
enum Ending {
    Succeeded,
    /// Holds a summary such as the exit status, and the output.
    Failed(String, String),
    /// Holds the output so far.
    TimedOut(String),
}

impl JourneyClient {
    /// Starts executions at a steady rate until canceled. They may overlap, so that one that hangs
    /// does not hide the moment at which the site recovers.
    pub(super) async fn sample(self, sampler: Sampler) {
        let journey = Arc::new(self);
        let request = |sampler: Arc<Sampler>| {
            let journey = Arc::clone(&journey);
            async move {
                let _in_flight = sampler.context.in_flight.add(&sampler.client);
                let started = Instant::now();
                let answer = journey.execute(&sampler.context.cancel).await;
                // Stopping the observers kills executions that might have succeeded.
                if !sampler.context.cancel.is_cancelled() {
                    sampler.record(started, None, answer.map(|()| 200));
                }
            }
        };
        sampler.repeat(request).await;
    }

    async fn execute(&self, cancel: &CancellationToken) -> Result<(), NoAnswer> {
        let entrance = self.entrance.for_one_user();
        let ending = self.visit(&entrance, cancel).await;
        let ending = ending.map_err(|error| NoAnswer::own(&error))?;
        let attempts = entrance.attempts();
        let (summary, output) = match ending {
            Ending::Succeeded if attempts.has_connected => return Ok(()),
            Ending::Succeeded => (BYPASSED.to_owned(), String::new()),
            Ending::Failed(summary, output) => (summary, output),
            Ending::TimedOut(output) => {
                let timeout = format_duration(self.timeout);
                (format!("killed after {timeout}"), output)
            }
        };
        if let Some(error) = attempts.host_error {
            return Err(NoAnswer::own(&error));
        }
        let mut parts = vec![summary, self.quote(&output)];
        parts.retain(|part| !part.is_empty());
        let mut reason = parts.join(": ");
        reason.extend(attempts.problem.map(|problem| format!(" ({problem})")));
        Err(NoAnswer::other(&reason))
    }

    async fn visit(&self, entrance: &Entrance, cancel: &CancellationToken) -> io::Result<Ending> {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let forward = entrance.forward().await?;
        let proxy = entrance.listen(proxy::serve).await?;
        let visit = Visit {
            url: entrance.url.clone(),
            proxy: format!("http://{}:{}", Ipv4Addr::LOCALHOST, proxy.number),
            host: Ipv4Addr::LOCALHOST.to_string(),
            port: forward.number,
            id: format!("{}-{}", self.run, NEXT.fetch_add(1, Ordering::Relaxed)),
            env: self.env.clone(),
        };
        let closure = match &self.code {
            JourneyCode::Command(command) => return command.run(visit, self.timeout, cancel).await,
            JourneyCode::Closure(closure) => closure,
        };
        let call = tokio::time::timeout(self.timeout, closure.call(visit));
        Ok(match cancel.run_until_cancelled(call).await {
            Some(Ok(Ok(()))) => Ending::Succeeded,
            Some(Ok(Err(error))) => Ending::Failed(String::new(), error),
            Some(Err(_)) | None => Ending::TimedOut(String::new()),
        })
    }

    /// Returns the end of `output` on one line. Masks secrets first, because half of one would no
    /// longer be recognized.
    fn quote(&self, output: &str) -> String {
        let traced = secret::traced_headers(output);
        let given = Given::from_iter(self.env.values().chain(&self.inputs).chain(&traced));
        let output = given.mask(output);
        let words = output.split(|c: char| c.is_whitespace() || c.is_control());
        let line = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");
        match line.char_indices().nth_back(MAX_QUOTE) {
            Some((start, _)) => format!("…{}", &line[start..]),
            None => line,
        }
    }
}
