//! Shows the progress of a recorded run again, to work on it without a cluster:
//!
//! `cargo run --example replay -- harness/src/history/recorded/failed.jsonl [SPEED] [normal|verbose|quiet|json]`

use std::path::Path;
use std::time::{Duration, Instant};

use quorate::history::log;
use quorate::report::terminal::{Mode, Terminal};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut args = std::env::args().skip(1);
    let path = args.next().ok_or("missing argument: the path of an event log")?;
    let speed: f64 = args.next().map_or(Ok(10.0), |speed| speed.parse())?;
    let mode = match args.next().as_deref() {
        None | Some("normal") => Mode::Normal,
        Some("verbose") => Mode::Verbose,
        Some("quiet") => Mode::Quiet,
        Some("json") => Mode::Json,
        Some(other) => return Err(format!("no mode `{other}`").into()),
    };
    let path = Path::new(&path);
    let events = log::read(path)?.events;
    let mut terminal = Terminal::new(mode);
    let start = Instant::now();
    for event in &events {
        let due = Duration::from_secs_f64(event.at / speed);
        std::thread::sleep(due.saturating_sub(start.elapsed()));
        terminal.event(event);
    }
    terminal.conclude(path.parent().unwrap_or(path));
    Ok(())
}
