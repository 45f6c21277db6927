//! Runs the scripts of machines on this host.

use std::ffi::OsString;
use std::path::Path;

use duct::Expression;

/// `bash` with arguments, which finds the fake tools in a directory before the real ones. Its output
/// is captured, and any exit code will do.
pub(crate) fn bash(args: impl IntoIterator<Item: Into<OsString>>, fakes: &Path) -> Expression {
    let path = format!("{}:{}", fakes.display(), std::env::var("PATH").unwrap());
    duct::cmd("bash", args)
        .env("PATH", path)
        .stdin_null()
        .stdout_capture()
        .stderr_capture()
        .unchecked()
}
