//! The interactive console: a prompt for scenario steps below a live view of the cluster.
//!
//! `session` parses each line into a `command` and runs it through the engine's
//! [`Controls`](quorate_engine::Controls). `save` turns the session into a scenario file.
//!
//! Input and output go through a `frontend`, which is either `terminal` or `pipe`. In a terminal,
//! `screen` draws the cluster `view`, the log, and a `prompt` with tab `completion`.
//!
//! This crate is internal to Quorate and has no stable API. To write tests, use `quorate`.

mod command;
mod completion;
mod frontend;
mod load;
mod pipe;
mod prompt;
mod save;
mod screen;
mod session;
mod terminal;
mod view;

use std::io::{IsTerminal, stdin, stdout};
use std::rc::Rc;

pub use load::load;
use quorate_engine::Console;
use session::Interpreter;

/// Returns a full-screen console if stdin and stdout are a terminal, or a line-based one otherwise.
pub fn here() -> Rc<dyn Console> {
    let is_capable = std::env::var_os("TERM").is_some_and(|term| term != "dumb");
    if is_capable && stdin().is_terminal() && stdout().is_terminal() {
        Rc::new(Interpreter(terminal::Terminal::default()))
    } else {
        Rc::new(Interpreter(pipe::Pipe::default()))
    }
}

#[cfg(test)]
mod tests;
