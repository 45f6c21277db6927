//! State that all downloads and builds share.

use std::sync::{Arc, OnceLock};

use quorate_model::event::{Phase, Verdict};
use quorate_model::record::{Recorder, Span};
use tokio_util::sync::CancellationToken;

use super::cache::Cache;
use super::error::{ArtifactError, Result};

/// The cache, event recorder and cancellation token, plus the progress span of the current step.
#[derive(Debug, Clone)]
pub(super) struct BuildContext {
    pub(super) cache: Cache,
    pub(super) recorder: Recorder,
    pub(super) cancel: CancellationToken,
    title: &'static str,
    span: Arc<OnceLock<Span>>,
}

impl BuildContext {
    pub(super) fn new(cache: Cache, recorder: &Recorder, cancel: &CancellationToken) -> Self {
        Self {
            cache,
            recorder: recorder.clone(),
            cancel: cancel.clone(),
            title: "",
            span: Arc::default(),
        }
    }

    /// Returns a context for a new step, with its own span.
    pub(super) fn step(&self, title: &'static str) -> Self {
        Self {
            title,
            span: Arc::default(),
            ..self.clone()
        }
    }

    /// Returns the step's span, starting it on first use. A step that is served entirely from the
    /// cache therefore prints nothing.
    pub(super) fn span(&self) -> &Span {
        self.span
            .get_or_init(|| self.recorder.span(Phase::Prepare, self.title))
    }

    /// Ends the step's span according to `result`, and returns `result` unchanged.
    pub(super) fn end<T>(&self, result: Result<T>) -> Result<T> {
        if let Some(span) = self.span.get() {
            match &result {
                Ok(_) => span.end(Verdict::Passed, None),
                Err(ArtifactError::Cancelled) => span.end(Verdict::Interrupted, None),
                Err(error) => span.end(Verdict::Error, Some(error.to_string())),
            }
        }
        result
    }
}
