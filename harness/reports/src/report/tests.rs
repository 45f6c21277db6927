//! Tests that truncated logs, invalid logs and extreme values do not break a report.

use std::collections::BTreeMap;
use std::path::Path;

use jiff::Timestamp;
use quorate_model::event::Verdict;
use quorate_model::history::log::{Log, parse};
use serde_json::{Value, json};

use crate::report::{Summary, html, json, junit, markdown, testing, text};

fn parsed(text: &[u8]) -> Result<Log, String> {
    parse(text, Path::new("events.jsonl"))
}

#[test]
fn log_round_trips() {
    let events = testing::passed();
    assert!(parsed(&testing::jsonl(&events)) == Ok(Log { events }));
}

#[test]
fn parse_ignores_an_incomplete_last_line() {
    let events = testing::failed();
    let whole = testing::jsonl(&events);
    let last = whole[..whole.len() - 1]
        .iter()
        .rposition(|byte| *byte == b'\n')
        .unwrap()
        + 1;
    for end in last + 1..whole.len() - 1 {
        let log = parsed(&whole[..end]).unwrap();
        assert!(log.events == events[..events.len() - 1]);
        assert_eq!(Summary::of(&log.events).verdict, Verdict::Interrupted);
    }
}

#[test]
fn parse_accepts_a_last_line_without_newline() {
    let events = testing::passed();
    let text = testing::jsonl(&events);
    assert!(parsed(&text[..text.len() - 1]) == Ok(Log { events }));
}

/// Collects the JSON pointers of all numbers and timestamps in `value`.
fn quantities(value: &Value, path: &str, found: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            fields
                .iter()
                .for_each(|(key, field)| quantities(field, &format!("{path}/{key}"), found));
        }
        Value::Array(items) => {
            items
                .iter()
                .enumerate()
                .for_each(|(at, item)| quantities(item, &format!("{path}/{at}"), found));
        }
        Value::Number(_) => found.push(path.to_owned()),
        Value::String(text) if text.parse::<Timestamp>().is_ok() => found.push(path.to_owned()),
        _ => {}
    }
}

#[test]
fn reports_do_not_panic_on_extreme_values() {
    let odd = [
        json!(-1),
        json!(1e300),
        json!(u64::MAX),
        json!(Timestamp::MIN),
        json!(Timestamp::MAX),
    ];
    let mut tried = std::collections::BTreeSet::new();
    for events in [
        testing::passed(),
        testing::violated(),
        testing::interrupted(),
        testing::regressed(),
    ] {
        let mut lines: Vec<Value> = events.iter().map(|event| json!(event)).collect();
        let mut seen = BTreeMap::new();
        // A few samples of each event kind are enough.
        lines.retain(|line| {
            let count = seen.entry(line["kind"].to_string()).or_insert(0);
            *count += 1;
            *count < 10
                || line["kind"]
                    .as_str()
                    .is_some_and(|kind| kind.starts_with("span-"))
        });
        for (at, line) in lines.iter().enumerate() {
            let mut paths = Vec::new();
            quantities(line, "", &mut paths);
            paths.retain(|path| tried.insert((line["kind"].to_string(), path.clone())));
            for (path, odd) in paths
                .iter()
                .flat_map(|path| odd.iter().map(move |odd| (path, odd)))
            {
                let mut lines = lines.clone();
                *lines[at].pointer_mut(path).unwrap() = odd.clone();
                let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
                let shown =
                    std::panic::catch_unwind(|| parsed(text.as_bytes()).map(|log| show(&log)));
                assert!(shown.is_ok(), "{path} is {odd} in {line}");
            }
        }
    }
    assert!(tried.len() > 50, "{tried:?}");
}

/// Renders the report in all formats.
fn show(log: &Log) {
    let summary = Summary::of(&log.events);
    let directory = Path::new("runs/x");
    text::report(log, None, Some(80));
    markdown::markdown(log, None);
    html::html(log).unwrap();
    json::write(&summary, std::io::sink()).unwrap();
    junit::write(&[(&summary, directory)], std::io::sink()).unwrap();
}

#[test]
fn parse_rejects_invalid_logs_with_the_line_number() {
    let first = String::from_utf8(testing::jsonl(&testing::passed()[..1])).unwrap();
    let newer = first.replace("\"format\":3", "\"format\":99");
    let errors = [
        String::new(),
        "{\"at\":0".to_owned(),
        format!("{first}nonsense\n{first}"),
        newer,
        r#"{"at":1,"wall":"2026-01-01T00:00:00Z","kind":"notice","message":""}"#.to_owned(),
    ]
    .map(|text| parsed(text.as_bytes()).unwrap_err());
    insta::assert_snapshot!(errors.join("\n"), @"
    events.jsonl has no complete event: the run was stopped before it recorded anything
    events.jsonl has no complete event: the run was stopped before it recorded anything
    events.jsonl:2: invalid event: expected ident at line 1 column 2
    events.jsonl has format 99, but this version reads only format 3: use the version of Quorate that recorded the run
    events.jsonl does not begin with `run-started`: the file is incomplete or is not an event log
    ");
}

#[test]
fn requests_in_flight_at_an_interrupt_count_as_failed() {
    let events = testing::recorded("interrupted-outage");
    let api = Summary::of(&events).api.unwrap();
    assert_eq!(
        (api.failed, api.longest_outage.as_secs_f64().round()),
        (12, 4.0)
    );
}
