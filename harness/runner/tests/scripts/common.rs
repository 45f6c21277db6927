//! Helpers for running machine scripts on this host.

use std::ffi::OsString;
use std::path::Path;

use duct::Expression;

/// Builds a `bash` command with `fakes` first on its `PATH`. Output is captured, and a nonzero exit
/// code is not an error.
pub(crate) fn bash(args: impl IntoIterator<Item: Into<OsString>>, fakes: &Path) -> Expression {
    let path = format!("{}:{}", fakes.display(), std::env::var("PATH").unwrap());
    duct::cmd("bash", args)
        .env("PATH", path)
        .stdin_null()
        .stdout_capture()
        .stderr_capture()
        .unchecked()
}
