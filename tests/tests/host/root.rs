//! Tests running commands as root through membership in the `docker` group, without sudo.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use duct::{Expression, cmd};

crate::tests! {
    as_root_can_mount_and_returns_exit_status, needs Docker;
    as_root_handles_immediate_exit, needs Docker;
    as_root_stops_command_when_caller_is_killed, needs Docker;
    as_root_forwards_only_proxy_variables, needs Docker;
}

const SCRIPT: &str = concat!(
    include_str!("../../../harness/providers/src/root/root-image.sh"),
    include_str!("../../../harness/providers/src/root/as-root.sh")
);

/// Runs Bash commands as root, starting from a user whose only privilege is the `docker` group.
fn as_root(commands: &str) -> Expression {
    through_docker(&["bash", "-c", commands])
}

fn through_docker(command: &[&str]) -> Expression {
    let mut args = vec!["setpriv"];
    if rustix::process::geteuid().is_root() {
        args.extend(["--reuid=nobody", "--regid=docker", "--clear-groups"]);
    }
    // `--no-new-privs` rules out sudo.
    args.extend([
        "--no-new-privs",
        "bash",
        "-c",
        SCRIPT,
        "as-root",
        "https_proxy",
    ]);
    args.extend(command);
    cmd(args[0], &args[1..])
        .dir("/")
        .env("HOME", "/nonexistent")
}

fn as_root_can_mount_and_returns_exit_status() {
    let commands = "id --user; unshare --mount true && exit 3";
    let output = as_root(commands)
        .stdout_capture()
        .unchecked()
        .run()
        .unwrap();
    assert_eq!(output.status.code(), Some(3));
    assert_eq!(output.stdout, b"0\n");
}

fn as_root_handles_immediate_exit() {
    for _ in 0..3 {
        through_docker(&["true"]).run().unwrap();
    }
}

fn as_root_stops_command_when_caller_is_killed() {
    let directory = tempfile::tempdir().unwrap();
    let file = std::fs::File::create(directory.path().join("lock")).unwrap();
    let commands = format!(
        "flock {}/lock bash -c 'echo locked; sleep 600'",
        directory.path().display()
    );
    let running = as_root(&commands).reader().unwrap();
    BufReader::new(&running)
        .read_line(&mut String::new())
        .unwrap();
    file.try_lock().unwrap_err();
    running.kill().unwrap();
    let has_ended = (0..300).any(|_| {
        std::thread::sleep(Duration::from_millis(100));
        file.try_lock().is_ok()
    });
    assert!(has_ended);
}

fn as_root_forwards_only_proxy_variables() {
    let echo = as_root("echo $https_proxy $OTHER")
        .env("https_proxy", "http://127.0.0.1:1")
        .env("OTHER", "1");
    assert_eq!(echo.read().unwrap(), "http://127.0.0.1:1");
}
