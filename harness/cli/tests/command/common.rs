//! Starts the command under test.

use std::ffi::OsString;

use duct::Expression;

/// `quorate` with arguments. Its output is captured, and any exit code will do.
pub(crate) fn command(args: impl IntoIterator<Item: Into<OsString>>) -> Expression {
    duct::cmd(env!("CARGO_BIN_EXE_quorate"), args)
        .stdin_null()
        .stdout_capture()
        .stderr_capture()
        .unchecked()
}
