//! Tests the script with which the health check waits for connections between etcd members, with a fake
//! `ss`.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Output;

use crate::common;

// Lines that `ss -Htno state established` printed on a real machine.
/// An idle connection.
const IDLE: &str = "0      0      172.27.11.20:33240 172.27.11.10:2380  timer:(keepalive,11sec,0)";
/// A connection that waits for its first answer.
const WAITING: &str = "0      41     172.27.11.20:33244 172.27.11.10:2380  timer:(on,204ms,0)";
/// A connection that has sent the same data seven times without an answer.
const STUCK: &str = "0      1362   172.27.11.20:2380  172.27.11.30:39456 timer:(on,22sec,7)";

/// Runs the script. The first `stuck` calls of `ss` print a stuck connection. Also returns the
/// number of calls.
fn peers(stuck: usize) -> (Output, usize) {
    let folder = tempfile::tempdir().unwrap();
    let ss = folder.path().join("ss");
    let calls = folder.path().join("calls");
    let print_connections = format!(
        "printf '%s\\n' '{IDLE}' '{WAITING}'\n[ $(wc -l < '{0}') -gt {stuck} ] || echo '{STUCK}'\n",
        calls.display()
    );
    std::fs::write(
        &ss,
        format!(
            "#!/bin/sh\necho >> '{}'\n{print_connections}",
            calls.display()
        ),
    )
    .unwrap();
    std::fs::set_permissions(&ss, std::fs::Permissions::from_mode(0o755)).unwrap();
    let output = run(folder.path());
    (
        output,
        std::fs::read_to_string(calls).unwrap().lines().count(),
    )
}

fn run(folder: &Path) -> Output {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/execute/peers.sh");
    common::bash([script], folder).run().unwrap()
}

#[test]
fn idle_connections_and_first_attempts_are_healthy() {
    let (output, calls) = peers(0);
    assert!(output.status.success() && calls == 1, "{calls}: {output:?}");
}

#[test]
fn a_failing_ss_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    let ss = folder.path().join("ss");
    std::fs::write(&ss, "#!/bin/sh\necho 'ss: cannot' >&2\nexit 1\n").unwrap();
    std::fs::set_permissions(&ss, std::fs::Permissions::from_mode(0o755)).unwrap();
    let output = run(folder.path());
    assert!(
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains("ss: cannot"),
        "{output:?}"
    );
}

#[test]
fn the_script_waits_while_a_connection_is_stuck() {
    let (output, calls) = peers(3);
    assert!(output.status.success() && calls == 4, "{calls}: {output:?}");
}
