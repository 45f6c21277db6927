//! The input and output of the console: a terminal, or a pipe.

use std::fmt::Debug;

use async_trait::async_trait;
use quorate_model::Cluster;
use quorate_model::history::History;

/// Where a person sees the cluster and types steps.
#[async_trait(?Send)]
pub(crate) trait Frontend: Debug {
    /// Takes over the terminal.
    fn open(&self, cluster: &Cluster) -> std::io::Result<()>;

    /// Gives the terminal back.
    fn close(&self);

    /// Whether somebody sees mistakes, and can correct them.
    fn is_interactive(&self) -> bool;

    /// Shows the cluster as it is now.
    fn show(&self, cluster: &Cluster, history: &History);

    /// Shows a text that is not a part of the run's log.
    fn say(&self, text: &str);

    /// The next line, or `None` at the end of the input. No line is lost if this is dropped.
    async fn read(&self) -> Option<String>;

    /// Waits until the person wants to stop the step that is under way.
    async fn interruption(&self);
}
