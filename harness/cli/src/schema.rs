//! JSON Schemas for Quorate's input files and machine-readable output.

use clap::ValueEnum;
use quorate_builder::topology::schema as topology_schema;
use quorate_engine::scenario;
use quorate_reports::compare::baseline::Baseline;
use quorate_reports::forecast::CheckReport;
use quorate_reports::report::Summary;
use quorate_reports::report::json::Report;
use quorate_syntax::cluster_file::CLUSTER;
use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Value as Json, json};

/// A file format that has a JSON Schema.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum SchemaKind {
    /// A scenario file
    Scenario,
    /// A topology file
    Topology,
    /// A cluster file, which describes an existing cluster
    Cluster,
    /// The report.json of a run
    Report,
    /// A baseline file
    Baseline,
    /// The report.json of a batch
    Batch,
    /// The output of `quorate check --format json`
    Check,
}

impl SchemaKind {
    pub(crate) fn schema(self) -> Json {
        let mut schema = match self {
            Self::Scenario => scenario::schema(topology_schema()),
            Self::Topology => topology_schema(),
            Self::Cluster => CLUSTER.schema(),
            Self::Report => derived::<Report<Summary>>(),
            Self::Check => derived::<CheckReport>(),
            Self::Baseline => derived::<Baseline>(),
            Self::Batch => derived::<quorate_batch::Report>(),
        };
        schema["$schema"] = json!("https://json-schema.org/draft/2020-12/schema");
        schema["title"] = ("Quorate ".to_owned() + &format!("{self:?}").to_lowercase()).into();
        schema
    }
}

fn derived<T: JsonSchema>() -> Json {
    SchemaSettings::draft2020_12()
        .into_generator()
        .into_root_schema_for::<T>()
        .to_value()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Asserts that a checked-in file contains `text`. If `UPDATE_DOCS` is set, rewrites the file.
    fn assert_current(file: &str, text: &str) {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../..")
            .join(file);
        if std::env::var_os("UPDATE_DOCS").is_some() {
            return std::fs::write(path, text).unwrap();
        }
        let is_current = std::fs::read_to_string(path).is_ok_and(|actual| actual == text);
        assert!(
            is_current,
            "{file} is out of date: run this test with UPDATE_DOCS=1"
        );
    }

    #[test]
    fn checked_in_schemas_are_current() {
        for kind in SchemaKind::value_variants() {
            let directory = if matches!(
                kind,
                SchemaKind::Scenario | SchemaKind::Topology | SchemaKind::Cluster
            ) {
                "scenarios"
            } else {
                "docs"
            };
            let name = kind.to_possible_value().unwrap();
            assert_current(
                &format!("{directory}/schema/{}.json", name.get_name()),
                &format!("{:#}\n", kind.schema()),
            );
        }
    }
}
