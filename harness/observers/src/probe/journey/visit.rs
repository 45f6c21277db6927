//! What one execution of a journey is told, and the Rust closure that can take a command's place.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;

use crate::probe::chain;

/// One execution of a journey. Reach the site through [`proxy`](Self::proxy), or connect to
/// [`host`](Self::host) and [`port`](Self::port). Both follow the site's address when it moves.
#[derive(Clone)]
#[non_exhaustive]
pub struct Visit {
    /// The URL that the site's users open, without a trailing slash.
    pub url: String,
    /// The URL of an HTTP proxy that sends every request to the site's address.
    pub proxy: String,
    /// The host of a port that forwards to the site.
    pub host: String,
    /// The port that forwards to the site.
    pub port: u16,
    /// A name that no other execution has, for the things that this one creates.
    pub id: String,
    /// The values from Secrets, by the names that the journey gave them.
    pub env: BTreeMap<String, String>,
}

/// Omits the values from Secrets.
impl fmt::Debug for Visit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "visit {} to {}", self.id, self.url)
    }
}

/// The result of a journey's closure.
pub type VisitResult = Result<(), Box<dyn Error + Send + Sync>>;

/// A journey that a Rust test implements.
#[derive(Clone)]
pub struct JourneyClosure(Arc<dyn Fn(Visit) -> BoxFuture<'static, VisitResult> + Send + Sync>);

impl JourneyClosure {
    /// Wraps a function that runs one execution.
    pub fn new<F: Future<Output = VisitResult> + Send + 'static>(
        run: impl Fn(Visit) -> F + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(move |visit| run(visit).boxed()))
    }

    /// Runs one execution. A panic, such as a failed assertion, is a failure like any other.
    pub(super) async fn call(&self, visit: Visit) -> Result<(), String> {
        let call = AssertUnwindSafe(async { (self.0)(visit).await });
        match call.catch_unwind().await {
            Ok(ended) => ended.map_err(|error| chain(&*error)),
            Err(panic) => {
                let owned = panic.downcast_ref::<String>().map(String::as_str);
                let message = owned.or(panic.downcast_ref::<&str>().copied());
                Err(format!("panicked: {}", message.unwrap_or_default()))
            }
        }
    }
}

impl fmt::Debug for JourneyClosure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JourneyClosure")
    }
}
