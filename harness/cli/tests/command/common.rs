//! Helpers for running the `quorate` binary.

use std::ffi::OsString;

use duct::Expression;

/// Builds a `quorate` command that captures its output and accepts any exit code.
///
/// The machines in these tests do not exist, so `ssh` is replaced by a stub.
pub(crate) fn command(args: impl IntoIterator<Item: Into<OsString>>) -> Expression {
    command_with_path(path_with_stubs(), args)
}

pub(crate) fn path_with_stubs() -> String {
    let stubs = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stubs");
    format!("{stubs}:{}", std::env::var("PATH").unwrap())
}

/// Like [`command`], but with `PATH` set to exactly `path`.
pub(crate) fn command_with_path(
    path: impl Into<OsString>,
    args: impl IntoIterator<Item: Into<OsString>>,
) -> Expression {
    duct::cmd(env!("CARGO_BIN_EXE_quorate"), args)
        .env("PATH", path)
        .stdin_null()
        .stdout_capture()
        .stderr_capture()
        .unchecked()
}

/// Returns the errors and fixes in a command's output, without source excerpts and their paths.
pub(crate) fn errors(printed: &str) -> String {
    let lines = printed.lines().map(str::trim);
    let errors = lines.filter(|line| line.starts_with("error: ") || line.starts_with("fix: "));
    errors.map(|line| format!("{line}\n")).collect()
}
