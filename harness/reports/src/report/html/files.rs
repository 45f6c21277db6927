//! The files that a run left next to its report.

use quorate_model::event::{Event, EventKind, FileRole};
use serde::Serialize;

/// A log or a configuration.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct File {
    path: String,
    role: FileRole,
    machine: Option<String>,
}

/// All files in the event log. Configurations come last.
pub(super) fn files(events: &[Event]) -> Vec<File> {
    let mut files: Vec<File> = Vec::new();
    for event in events {
        let EventKind::File {
            path,
            role,
            machine,
            ..
        } = &event.what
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
