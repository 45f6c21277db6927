//! Runs the second judge on saved event logs: `cargo run --bin second-judge RUN/events.jsonl`.

#![allow(clippy::print_stdout)]

use std::process::ExitCode;

use quorate_judge::{Clock, review};

fn main() -> std::io::Result<ExitCode> {
    let mut code = ExitCode::SUCCESS;
    for path in std::env::args().skip(1) {
        let review = review(&std::fs::read_to_string(&path)?, Clock::Real);
        println!("{path}: {review:#?}");
        if !review.disagreements.is_empty() {
            code = ExitCode::FAILURE;
        }
    }
    Ok(code)
}
