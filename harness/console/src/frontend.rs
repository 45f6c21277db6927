//! Abstracts the console's input and output over a terminal or a pipe.

use std::fmt::Debug;

use async_trait::async_trait;
use quorate_model::Cluster;
use quorate_model::history::History;

/// Displays the cluster and reads the user's commands.
#[async_trait(?Send)]
pub(crate) trait Frontend: Debug {
    /// Takes over the terminal.
    fn open(&self, cluster: &Cluster) -> std::io::Result<()>;

    /// Restores the terminal.
    fn close(&self);

    /// Returns true if a user is present to see and correct errors.
    fn is_interactive(&self) -> bool;

    /// Updates the view of the cluster.
    fn show(&self, cluster: &Cluster, history: &History);

    /// Prints text without recording it in the event log.
    fn say(&self, text: &str);

    /// Reads the next line, or `None` at the end of input. Cancel-safe: dropping loses no input.
    async fn read(&self) -> Option<String>;

    /// Resolves when the user interrupts the current step.
    async fn interruption(&self);
}
