//! Tests that results depend neither on the wording of Quorate's messages nor on users' object
//! names.

use std::fs;
use std::path::Path;

use quorate_diagnosis::{Finding, FindingKind};
use quorate_model::event::{Event, EventKind};
use serde_json::{Value, json};

use super::{Summary, testing};
use crate::compare::metric;

const RECORDINGS: [&str; 2] = ["src/report/recorded", "../../tests/misconfigured/evidence"];

/// The event fields that hold human-readable text.
const TEXT_FIELDS: [&str; 10] = [
    "check",
    "description",
    "error",
    "expects",
    "invariant",
    "message",
    "proof",
    "reason",
    "title",
    "why",
];

/// Replacement text, including keywords that a text-matching diagnosis would react to.
const NONSENSE: &str = "not crash stale lost stopped master3 web";

fn scramble(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            let ends_run = fields.get("kind").is_some_and(|kind| kind == "run-ended");
            for (key, field) in fields {
                // There, `error` is an `ErrorKind`.
                if ends_run && key == "error" {
                    continue;
                }
                if TEXT_FIELDS.contains(&key.as_str()) && field.is_string() {
                    *field = NONSENSE.into();
                } else if key == "measurement" {
                    field["name"] = NONSENSE.into();
                } else {
                    scramble(field);
                }
            }
        }
        Value::Array(items) => items.iter_mut().for_each(scramble),
        _ => {}
    }
}

fn scrambled(event: &Event) -> Event {
    match event.kind {
        // The text in these events comes from Kubernetes and from component logs.
        EventKind::Warning { .. } | EventKind::Snapshot(_) | EventKind::FirstSnapshot(_) => {
            event.clone()
        }
        _ => {
            let mut value = json!(event);
            scramble(&mut value);
            serde_json::from_value(value).unwrap()
        }
    }
}

fn kinds(findings: &[Finding]) -> Vec<FindingKind> {
    findings.iter().map(|finding| finding.kind).collect()
}

/// Returns a run's verdict, findings and metrics, without any text.
fn results(events: &[Event]) -> Value {
    let summary = Summary::of(events);
    let failure = summary.failure.as_ref().map(|failure| {
        json!({
            "at": failure.at,
            "step": failure.step,
            "invariant": failure.invariant,
            "symptoms": failure.symptoms,
            "findings": kinds(&failure.diagnosis.findings),
            "crashes": failure.crashes.len(),
            "warnings": failure.warnings,
        })
    });
    let invariants = summary.always.iter().map(|always| {
        (
            always.result.outcome,
            always.violation.as_ref().map(|violation| violation.at),
        )
    });
    json!({
        "verdict": summary.effective_verdict(),
        "failure": failure,
        "invariants": Vec::from_iter(invariants),
        "weaknesses": kinds(&summary.weaknesses),
        "stops": summary.stops,
        "metrics": metric::of(&summary, crate::compare::baseline::FORMAT),
    })
}

#[test]
fn scrambled_messages_keep_verdicts_findings_and_metrics() {
    for directory in RECORDINGS {
        let mut replayed = 0;
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let events = testing::read(&path);
            let nonsense: Vec<_> = events.iter().map(scrambled).collect();
            assert_eq!(results(&nonsense), results(&events), "{}", path.display());
            replayed += 1;
        }
        assert!(replayed > 0, "{directory} is empty");
    }
}

#[test]
fn renaming_a_deployment_keeps_the_diagnosis() {
    let events = testing::read(&Path::new(RECORDINGS[1]).join("priority-class-deleted.jsonl.gz"));
    let log = String::from_utf8(testing::jsonl(&events)).unwrap();
    for name in ["orders", "crash-reporter", "stale-cache"] {
        let renamed = log.replace("orders", name);
        let events: Vec<Event> = renamed
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        let findings = Summary::of(&events).failure.unwrap().diagnosis.findings;
        assert_eq!(kinds(&findings), [FindingKind::NotReplaced], "{name}");
        assert!(findings[0].cause.contains(name), "{findings:?}");
    }
}
