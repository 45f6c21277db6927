//! Prints a synthetic one-hour log with 100,000 events, for trying the HTML report at scale:
//! `cargo run --package quorate-scenarios --example hour > events.jsonl`.

use std::io::Write;

use quorate_scenarios::fake_run;

fn main() -> std::io::Result<()> {
    std::io::stdout().write_all(&fake_run::jsonl(&fake_run::hour()))
}
