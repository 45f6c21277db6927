//! A member of the group docker becomes root without sudo.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use duct::{Expression, cmd};

crate::tests! {
    the_program_can_mount_and_its_status_comes_back, needs Docker;
    a_program_may_end_at_once, needs Docker;
    the_program_ends_when_quorate_is_killed, needs Docker;
    the_program_gets_the_proxy_and_no_other_variable, needs Docker;
}

const SCRIPT: &str = concat!(
    include_str!("../../../harness/providers/src/root/root-image.sh"),
    include_str!("../../../harness/providers/src/root/as-root.sh")
);

/// Runs Bash commands as root, for a user who has no other privilege than that group.
fn as_root(commands: &str) -> Expression {
    through_docker(&["bash", "-c", commands])
}

fn through_docker(command: &[&str]) -> Expression {
    let mut words = vec!["setpriv"];
    if rustix::process::geteuid().is_root() {
        words.extend(["--reuid=nobody", "--regid=docker", "--clear-groups"]);
    }
    // sudo does not work with this option.
    words.extend([
        "--no-new-privs",
        "bash",
        "-c",
        SCRIPT,
        "as-root",
        "https_proxy",
    ]);
    words.extend(command);
    cmd(words[0], &words[1..])
        .dir("/")
        .env("HOME", "/nonexistent")
}

fn the_program_can_mount_and_its_status_comes_back() {
    let commands = "id --user; unshare --mount true && exit 3";
    let output = as_root(commands)
        .stdout_capture()
        .unchecked()
        .run()
        .unwrap();
    assert_eq!(output.status.code(), Some(3));
    assert_eq!(output.stdout, b"0\n");
}

fn a_program_may_end_at_once() {
    for _ in 0..3 {
        through_docker(&["true"]).run().unwrap();
    }
}

fn the_program_ends_when_quorate_is_killed() {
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

fn the_program_gets_the_proxy_and_no_other_variable() {
    let echo = as_root("echo $https_proxy $OTHER")
        .env("https_proxy", "http://127.0.0.1:1")
        .env("OTHER", "1");
    assert_eq!(echo.read().unwrap(), "http://127.0.0.1:1");
}
