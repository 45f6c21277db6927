//! The console: a prompt below a live view of the cluster.
//!
//! `session` runs each typed `command` through the engine's [`Controls`](quorate_engine::Controls).
//! `save` turns the typed steps into a scenario.
//!
//! A session talks to a `frontend`: `terminal`, or `pipe` if there is no terminal. In a terminal,
//! `view` turns the history into lines, and `screen` draws them above the `prompt`, which uses
//! `completion`.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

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

/// The console that fits the standard input and output of this process.
pub fn here() -> Rc<dyn Console> {
    let is_capable = std::env::var_os("TERM").is_some_and(|it| it != "dumb");
    if is_capable && stdin().is_terminal() && stdout().is_terminal() {
        Rc::new(Interpreter(terminal::Terminal::default()))
    } else {
        Rc::new(Interpreter(pipe::Pipe::default()))
    }
}

#[cfg(test)]
mod tests;
