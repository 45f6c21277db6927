//! Which logs of pods become evidence.

use std::fs::File;
use std::time::{Duration, SystemTime};

use crate::common::bash;

#[test]
fn the_log_of_an_application_from_before_the_run_is_left_out() {
    let root = tempfile::tempdir().unwrap();
    let pods = root.path().join("var/log/pods");
    std::fs::create_dir_all(&pods).unwrap();
    for (log, age) in [
        ("default_earlier", 900),
        ("default_ours", 0),
        ("kube-system_etcd", 900),
    ] {
        let changed = SystemTime::now() - Duration::from_secs(age);
        File::create(pods.join(log))
            .unwrap()
            .set_modified(changed)
            .unwrap();
    }
    let script = include_str!("../../src/run/pod-logs.sh");
    let collect = bash(
        ["-c", script, "bash", "3600", "600", "var/log/pods/*"],
        root.path(),
    );
    let archive = collect.env("FAKE_ROOT", root.path()).run().unwrap().stdout;
    let files = duct::cmd!("tar", "--list")
        .stdin_bytes(archive)
        .read()
        .unwrap();
    assert_eq!(
        files,
        "var/log/pods/default_ours\nvar/log/pods/kube-system_etcd"
    );
}
