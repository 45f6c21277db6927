//! `report.json`: the [`Summary`] of a run for programs. `docs/reference/report.md` describes it.

use std::io::Write;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Summary;

/// The version of the format. It changes if readers of the old version would misread the new one.
pub(crate) const SCHEMA: &str = "quorate-report/1";

/// The content of the file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Report<S> {
    /// [`SCHEMA`].
    pub schema: String,
    /// The run.
    pub summary: S,
}

/// Writes a report.
pub fn write(summary: &Summary, mut to: impl Write) -> std::io::Result<()> {
    serde_json::to_writer_pretty(
        &mut to,
        &Report {
            schema: SCHEMA.to_owned(),
            summary,
        },
    )?;
    to.write_all(b"\n")
}

#[cfg(test)]
mod tests {
    use boon::{Compiler, Schemas};
    use serde_json::{Value as Json, json};

    use super::*;
    use crate::report::testing;

    #[test]
    fn a_report_can_be_read_back() {
        for events in [
            testing::passed(),
            testing::failed(),
            testing::run_error(),
            testing::interrupted(),
            Vec::new(),
        ] {
            let summary = Summary::of(&events);
            let mut text = Vec::new();
            write(&summary, &mut text).unwrap();
            let read: Report<Summary> = serde_json::from_slice(&text).unwrap();
            assert!(
                read == Report {
                    schema: SCHEMA.to_owned(),
                    summary
                }
            );
        }
    }

    #[test]
    fn the_report_of_a_failed_run_stays_as_it_is() {
        let mut text = Vec::new();
        write(&Summary::of(&testing::failed()), &mut text).unwrap();
        insta::assert_snapshot!(String::from_utf8(text).unwrap());
    }

    fn validate(report: &Json) -> Result<(), String> {
        let mut schemas = Schemas::new();
        let mut compiler = Compiler::new();
        compiler
            .add_resource(
                "report.json",
                schemars::schema_for!(Report<Summary>).to_value(),
            )
            .unwrap();
        let schema = compiler.compile("report.json", &mut schemas).unwrap();
        schemas
            .validate(report, schema)
            .map_err(|error| error.to_string())
    }

    fn reports() -> Vec<Json> {
        let logs = [
            testing::passed(),
            testing::failed(),
            testing::run_error(),
            testing::interrupted(),
            testing::regressed(),
            Vec::new(),
        ];
        logs.iter()
            .map(|events| {
                let mut text = Vec::new();
                write(&Summary::of(events), &mut text).unwrap();
                serde_json::from_slice(&text).unwrap()
            })
            .collect()
    }

    #[test]
    fn reports_match_their_schema() {
        for report in reports() {
            assert_eq!(validate(&report), Ok(()));
        }
    }

    #[test]
    fn a_malformed_report_does_not_match() {
        let good = reports().remove(0);
        for (path, value) in [
            ("/schema", json!(1)),
            ("/summary/verdict", json!("splendid")),
            ("/summary/run/seconds", json!("long")),
            ("/summary/steps/0/outcome", Json::Null),
            ("/summary/metrics/0/name", json!("spaceship")),
        ] {
            let mut bad = good.clone();
            *bad.pointer_mut(path).unwrap() = value;
            assert!(validate(&bad).is_err(), "{path}");
        }
        let mut bad = good;
        bad["summary"].as_object_mut().unwrap().remove("verdict");
        assert!(validate(&bad).is_err(), "without a verdict");
    }
}
