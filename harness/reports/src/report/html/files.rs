//! Lists the artifacts that the HTML report links to.

use quorate_model::MachineName;
use quorate_model::event::{Event, EventKind, FileRole};
use serde::Serialize;

/// A log or configuration file in the run's directory.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct File {
    path: String,
    role: FileRole,
    machine: Option<MachineName>,
}

/// Returns the files recorded in the event log, with configuration files last.
pub(super) fn files(events: &[Event]) -> Vec<File> {
    let mut files: Vec<File> = Vec::new();
    for event in events {
        let EventKind::File {
            path,
            role,
            machine,
            ..
        } = &event.kind
        else {
            continue;
        };
        if files.iter().all(|file| file.path != *path) {
            files.push(File {
                path: path.clone(),
                role: *role,
                machine: machine.clone(),
            });
        }
    }
    files.sort_by_key(|file| file.role == FileRole::Config);
    files
}
