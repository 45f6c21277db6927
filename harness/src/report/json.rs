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
pub(crate) struct Report<S> {
    /// [`SCHEMA`].
    pub schema: String,
    /// The run.
    pub summary: S,
}

/// Writes a report.
pub(crate) fn write(summary: &Summary, mut to: impl Write) -> std::io::Result<()> {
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
    use super::*;
    use crate::report::testing;

    #[test]
    fn a_report_can_be_read_back() {
        for events in [
            testing::passed(),
            testing::failed(),
            testing::broken(),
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
}
