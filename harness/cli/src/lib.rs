//! The command `quorate`, with a module in `cli` for each subcommand.
//!
//! It is a library too, so that the tests on real machines can build their own copy of the command.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "maintainers read it with `--document-private-items`"
)]

mod cli;
mod schema;

use quorate_engine::{attach, plan, run, scenario};
use quorate_machines::{artifact, machine, process};
use quorate_model::{event, history, model, output, problem, record};
use quorate_reports::{compare, report};

pub use cli::main;
