//! The files that a run left next to its report.

use quorate_model::event::{Event, EventKind, FileRole};
use serde::Serialize;

use crate::report::summary::Failure;

/// A log or a configuration.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct File {
    path: String,
    role: FileRole,
    machine: Option<String>,
}

/// All files in the event log. Those of the machine that is most involved in a failure come first,
/// and configurations last.
pub(super) fn files(events: &[Event], failure: Option<&Failure>) -> Vec<File> {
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
    let involved = failure.and_then(|failure| failure.machine.as_ref());
    files.sort_by_key(|file| {
        (
            file.role == FileRole::Config,
            file.machine.as_ref() != involved,
        )
    });
    files
}
