//! Starts the command under test.

use std::ffi::OsString;

use duct::Expression;

/// `quorate` with arguments. Its output is captured, and any exit code will do.
///
/// The machines in these tests are invented, so its `ssh` is a stand-in that connects to nothing.
pub(crate) fn command(args: impl IntoIterator<Item: Into<OsString>>) -> Expression {
    let stand_ins = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stubs");
    let path = std::env::var("PATH").unwrap();
    command_with_path(format!("{stand_ins}:{path}"), args)
}

/// The same with no other programs than those in `path`.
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
