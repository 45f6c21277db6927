//! The console: a prompt below a live view of the cluster. The engine takes the steps.
//!
//! `view` turns the history into lines. `screen` draws them with the `prompt`, which gets its words
//! from `completion`. `terminal` runs that on a thread, and `pipe` stands in without a terminal.
//!
//! This crate is a part of Quorate, and changes without notice. Tests of your own use `quorate`.

mod completion;
mod pipe;
mod prompt;
mod screen;
mod terminal;
mod view;

use std::io::{IsTerminal, stdin, stdout};
use std::rc::Rc;

use quorate_engine::console::Console;

/// The console that fits the standard input and output of this process.
pub fn here() -> Rc<dyn Console> {
    let is_capable = std::env::var_os("TERM").is_some_and(|it| it != "dumb");
    if is_capable && stdin().is_terminal() && stdout().is_terminal() {
        Rc::new(terminal::Terminal::default())
    } else {
        Rc::new(pipe::Pipe::default())
    }
}
