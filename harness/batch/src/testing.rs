//! Recorded runs for tests.

use std::fs::File;
use std::io::BufReader;
use std::path::Path;

use flate2::read::GzDecoder;
use quorate_model::event::Event;
use quorate_model::history::log;

/// Loads one of the recordings in `quorate-reports`.
pub(crate) fn recorded(name: &str) -> Vec<Event> {
    let path = Path::new("../reports/src/report/recorded").join(format!("{name}.jsonl.gz"));
    let text = BufReader::new(GzDecoder::new(File::open(&path).unwrap()));
    log::parse(text, &path).unwrap().events
}

/// Serializes events in the format of `events.jsonl`.
pub(crate) fn jsonl(events: &[Event]) -> String {
    let line = |event: &Event| serde_json::to_string(event).unwrap() + "\n";
    events.iter().map(line).collect()
}
