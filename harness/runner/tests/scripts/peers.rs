//! Tests `peers.sh`, the health check for connections between etcd members, with a fake `ss`.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Output;

use crate::common;

// Lines that `ss -Htno state established` printed on a real machine.
/// An idle connection.
const IDLE: &str = "0      0      172.27.11.20:33240 172.27.11.10:2380  timer:(keepalive,11sec,0)";
/// A connection that is waiting for its first acknowledgment.
const WAITING: &str = "0      41     172.27.11.20:33244 172.27.11.10:2380  timer:(on,204ms,0)";
/// A connection that has retransmitted seven times.
const STUCK: &str = "0      1362   172.27.11.20:2380  172.27.11.30:39456 timer:(on,22sec,7)";
/// The peer of the stuck connection.
const PEER: &str = "172.27.11.30";

/// Runs the script, and returns its output and the number of `ss` calls. The first `stuck` calls
/// show a stuck connection. Only `reachable` accepts new connections.
fn peers(stuck: usize, args: &[&str], reachable: &str) -> (Output, usize) {
    let directory = tempfile::tempdir().unwrap();
    // The script connects under `timeout`, so this stub keeps the test off the network.
    let timeout = directory.path().join("timeout");
    let connect =
        format!("#!/bin/sh\ncase $4 in */dev/tcp/{reachable}/2380) ;; *) exit 1 ;; esac\n");
    std::fs::write(&timeout, connect).unwrap();
    std::fs::set_permissions(&timeout, std::fs::Permissions::from_mode(0o755)).unwrap();
    let ss = directory.path().join("ss");
    let calls = directory.path().join("calls");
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
    let output = run(directory.path(), args);
    (
        output,
        std::fs::read_to_string(calls).unwrap().lines().count(),
    )
}

fn run(directory: &Path, args: &[&str]) -> Output {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/execute/peers.sh");
    let arguments = [script.to_str().unwrap()]
        .into_iter()
        .chain(args.iter().copied());
    common::bash(arguments, directory).run().unwrap()
}

#[test]
fn peers_accepts_idle_and_new_connections() {
    let (output, calls) = peers(0, &[], PEER);
    assert!(output.status.success() && calls == 1, "{calls}: {output:?}");
}

#[test]
fn peers_fails_if_ss_fails() {
    let directory = tempfile::tempdir().unwrap();
    let ss = directory.path().join("ss");
    std::fs::write(&ss, "#!/bin/sh\necho 'ss: cannot' >&2\nexit 1\n").unwrap();
    std::fs::set_permissions(&ss, std::fs::Permissions::from_mode(0o755)).unwrap();
    let output = run(directory.path(), &[]);
    assert!(
        !output.status.success() && String::from_utf8_lossy(&output.stderr).contains("ss: cannot"),
        "{output:?}"
    );
}

#[test]
fn peers_waits_while_a_connection_is_stuck() {
    let (output, calls) = peers(3, &[], PEER);
    assert!(output.status.success() && calls == 4, "{calls}: {output:?}");
}

#[test]
fn or_reachable_accepts_a_stuck_connection_only_if_its_peer_answers() {
    for (reachable, expected_calls) in [(PEER, 1), ("172.27.11.10", 4)] {
        let (output, calls) = peers(3, &["--or-reachable"], reachable);
        assert!(output.status.success(), "{output:?}");
        assert_eq!(calls, expected_calls, "{reachable}");
    }
}
