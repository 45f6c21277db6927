//! Tests `crashed.sh` with fake tools. Real-cluster tests cover an actual etcd crash.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::common;

const HEALTHY: [(&str, &str, u32); 4] = [
    ("etcd", "RUNNING", 0),
    ("kube-apiserver", "RUNNING", 1),
    ("kube-controller-manager", "RUNNING", 1),
    ("kube-scheduler", "RUNNING", 0),
];

/// Runs the script on a fake master. `containers` lists name, state and restart count, newest
/// first, and all have the same `log`. `journal` and `restarts` describe kubelet.
fn crashed(containers: &[(&str, &str, u32)], log: &str, journal: &str, restarts: u32) -> String {
    let containers: Vec<Value> = containers.iter().map(|spec| container(*spec, 10)).collect();
    crashed_among(&containers, log, journal, restarts)
}

/// Returns `crictl inspect` output for a container whose timestamps are `age` seconds old.
fn container((name, state, attempt): (&str, &str, u32), age: i64) -> Value {
    let time = Timestamp::now() - SignedDuration::from_secs(age);
    let message = if attempt == 9 {
        "exec: no such file"
    } else {
        ""
    };
    let is_control_plane = HEALTHY.iter().any(|(other, ..)| *other == name);
    let labels = json!({ "io.kubernetes.pod.name": format!("{name}-x2x"), "io.kubernetes.pod.uid": name,
        "io.kubernetes.pod.namespace": if is_control_plane { "kube-system" } else { "default" } });
    json!({ "status": { "id": name, "metadata": { "name": name, "attempt": attempt }, "state": format!("CONTAINER_{state}"),
        "createdAt": time, "finishedAt": time, "exitCode": if name == "job" { 0 } else { 2 }, "message": message, "labels": labels } })
}

fn crashed_among(containers: &[Value], log: &str, journal: &str, restarts: u32) -> String {
    let directory = tempfile::tempdir().unwrap();
    let write = |path: &str, text: &str| {
        let path = directory.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
    };
    for (name, ..) in HEALTHY {
        write(&format!("etc/kubernetes/manifests/{name}.yaml"), "");
    }
    write("var/lib/kubelet/config.yaml", "");
    write(
        "containers",
        &containers
            .iter()
            .map(Value::to_string)
            .collect::<Vec<_>>()
            .join("\n"),
    );
    write("log", log);
    write("journal", journal);
    let at = directory.path().display();
    // A `REPLACED` container disappears before it is inspected, and the next list has its
    // successor. A `HIDDEN` container can never be inspected.
    let crictl = "case $1 in
        ps) jq --raw-output .status.id containers ;;
        inspect) sed '/REPLACED/d; /HIDDEN/d' containers && sed -i s/REPLACED/EXITED/ containers ;;
        logs) cat log ;;
        esac";
    for (tool, script) in [
        ("crictl", crictl.to_owned()),
        ("journalctl", "cat journal".to_owned()),
        ("systemctl", format!("echo {restarts}")),
        ("ps", "echo 1".to_owned()),
    ] {
        write(
            &format!("bin/{tool}"),
            &format!("#!/bin/sh\ncd {at}\n{script}\n"),
        );
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/artifacts/crashed.sh");
    let output = common::bash([&script, directory.path()], &directory.path().join("bin"))
        .run()
        .unwrap();
    assert!(
        output.status.success() && output.stderr.is_empty(),
        "{output:?}"
    );
    // Drop the first line of each paragraph, which contains timestamps.
    let output = String::from_utf8(output.stdout).unwrap();
    let messages = output
        .split("\n\n")
        .filter_map(|paragraph| paragraph.trim().split_once('\n'));
    messages.flat_map(|(_, message)| [message, "\n"]).collect()
}

#[test]
fn crashed_ignores_a_healthy_control_plane() {
    assert_eq!(crashed(&HEALTHY, "Error: old", "Error: old", 0), "");
}

#[test]
fn crashed_reports_the_first_failing_component() {
    let usage = "flag provided but not defined: -wrong\nUsage:\n\n  etcd [flags]\n    Start an etcd server.\n  etcd gateway\n    Run it.\n";
    let mut containers = HEALTHY.to_vec();
    containers[1] = ("kube-apiserver", "EXITED", 4);
    let expected =
        "kube-apiserver exited with 2 after 4 restarts:\nError: context deadline exceeded\n";
    assert_eq!(
        crashed(
            &containers,
            "I1 starting\nError: context deadline exceeded\n",
            "",
            0
        ),
        expected
    );
    containers[0] = ("etcd", "EXITED", 5);
    let expected = "etcd exited with 2 after 5 restarts:\nflag provided but not defined: -wrong\n";
    assert_eq!(crashed(&containers, usage, "", 0), expected);
    containers[0] = ("etcd", "EXITED", 9);
    assert_eq!(
        crashed(&containers, "", "", 0),
        "etcd exited with 2 after 9 restarts:\nexec: no such file\n"
    );
}

#[test]
fn crashed_detects_a_briefly_running_crash_loop() {
    let mut containers = HEALTHY.to_vec();
    containers.splice(
        1..2,
        [
            ("kube-apiserver", "RUNNING", 3),
            ("kube-apiserver", "EXITED", 2),
        ],
    );
    let expected = "kube-apiserver exited with 2 after 2 restarts:\nno certificate\n";
    assert_eq!(crashed(&containers, "no certificate\n", "", 0), expected);
}

#[test]
fn crashed_follows_a_container_replaced_during_inspection() {
    let mut containers = HEALTHY.to_vec();
    containers[0] = ("etcd", "REPLACED", 4);
    let expected = "etcd exited with 2 after 4 restarts:\nno space\n";
    assert_eq!(crashed(&containers, "no space\n", "", 0), expected);
}

#[test]
fn crashed_ignores_containers_that_cannot_be_inspected() {
    let mut containers = HEALTHY.to_vec();
    containers[0] = ("etcd", "HIDDEN", 0);
    assert_eq!(crashed(&containers, "", "", 0), "");
}

#[test]
fn crashed_does_not_take_a_warning_for_the_error() {
    let mut containers = HEALTHY.to_vec();
    containers[0] = ("etcd", "EXITED", 5);
    let output = crashed(
        &containers,
        "# WARNING saving may fail\n# Bad file format\n",
        "",
        0,
    );
    assert!(output.trim_end().ends_with("# Bad file format"), "{output}");
}

#[test]
fn crashed_omits_stack_traces() {
    let trace = "zap.(*Logger).Panicf()\n".repeat(6);
    let log = format!(
        "failed to dial\npanic: tocommit(9) is out of range\n\ngoroutine 1 [running]:\n{trace}"
    );
    let expected = "etcd exited with 2 after 3 restarts:\npanic: tocommit(9) is out of range\n";
    assert_eq!(crashed(&[("etcd", "EXITED", 3)], &log, "", 0), expected);
}

#[test]
fn crashed_prefers_the_log_entry_that_explains_a_panic() {
    let entry = r#"{"level":"panic","msg":"failed to open database","error":"permission denied"}"#;
    let log = format!("{entry}\npanic: failed to open database\n");
    let expected = format!("etcd exited with 2 after 3 restarts:\n{entry}\n");
    assert_eq!(crashed(&[("etcd", "EXITED", 3)], &log, "", 0), expected);
}

#[test]
fn crashed_reports_workload_containers_only_while_crashing() {
    let crashes = "shop in pod shop-x2x exited with 2 after 3 restarts:\nno database\n";
    for (attempts, expected) in [
        (vec![(("shop", "EXITED", 3), 40)], crashes),
        (
            vec![(("shop", "RUNNING", 4), 2), (("shop", "EXITED", 3), 80)],
            crashes,
        ),
        (
            vec![(("shop", "RUNNING", 4), 100), (("shop", "EXITED", 3), 180)],
            "",
        ),
        (
            vec![(("shop", "RUNNING", 1), 2), (("shop", "EXITED", 0), 3)],
            "",
        ),
        (vec![(("shop", "EXITED", 3), 3600)], ""),
        (vec![(("job", "EXITED", 3), 40)], ""),
    ] {
        let containers = HEALTHY
            .iter()
            .map(|spec| (*spec, 600))
            .chain(attempts.clone());
        let containers: Vec<Value> = containers.map(|(spec, age)| container(spec, age)).collect();
        assert_eq!(
            crashed_among(&containers, "no database\n", "", 0),
            expected,
            "{attempts:?}"
        );
    }
}

#[test]
fn crashed_reads_image_and_kubelet_errors_from_the_journal() {
    let pull = r#"E1 "Error syncing pod, skipping" err="failed to pull image \"etcd:9\"" pod="kube-system/etcd-master1""#;
    let journal = format!(
        "{pull}\nE1 \"Error syncing pod, skipping\" pod=\"kube-system/kube-proxy\"\nI1 fine\n"
    );
    assert_eq!(
        crashed(&HEALTHY[1..], "", &journal, 0),
        format!("etcd does not start:\n{pull}\n")
    );
    let journal = "I1 starting\nE1 \"command failed\" err=\"failed to run Kubelet: swap is on\"\ngoroutine 1 [running]:\nmain.main()\n";
    let expected = "kubelet keeps stopping:\nE1 \"command failed\" err=\"failed to run Kubelet: swap is on\"\n";
    assert_eq!(crashed(&HEALTHY, "", journal, 7), expected);
}
