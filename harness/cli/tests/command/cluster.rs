//! Tests `quorate plan --cluster`, which detects unsupported steps without modifying the cluster.

use crate::common;

/// Plans one step on an existing cluster with the given distribution. Returns the exit code and the
/// combined output.
fn plan(distribution: &str, topology: &str, step: &str) -> (Option<i32>, String) {
    let scenario = format!("name: planned\ntopology: {topology}\nsteps:\n  - {step}\n");
    plan_with("planned.yaml", distribution, &scenario)
}

/// Runs `quorate plan ARGUMENT --cluster`, with `scenario` written to `planned.yaml`.
fn plan_with(argument: &str, distribution: &str, scenario: &str) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().unwrap();
    let machines: String = [
        (1, "power: { off: 'true', on: 'true', state: echo on }, "),
        (2, ""),
        (3, ""),
    ]
    .map(|(n, power)| {
        format!("  m{n}: {{ role: master, ip: 198.51.100.{n}, {power}ssh: root@198.51.100.{n} }}\n")
    })
    .concat();
    let cluster = format!(
        "name: theirs\nallow-disruption: false\ndistribution: {distribution}\napi: https://198.51.100.9:6443\nnetwork: 198.51.100.0/24\n\
         machines:\n{machines}"
    );
    std::fs::write(directory.path().join("cluster.yaml"), cluster).unwrap();
    std::fs::write(directory.path().join("planned.yaml"), scenario).unwrap();
    let command = ["plan", argument, "--cluster", "cluster.yaml"];
    // Many users set `QUORATE_PROVIDER` globally. It must not affect existing clusters.
    let output = common::command(command)
        .env("QUORATE_PROVIDER", "docker")
        .dir(directory.path())
        .run()
        .unwrap();
    (
        output.status.code(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[test]
fn plan_shows_the_step_that_reverts_a_supported_fault() {
    for (distribution, step, expected) in [
        ("kubeadm", "kill: m1", "`start`"),
        (
            "kubespray",
            "stop-service: { service: etcd, on: m2 }",
            "`restore`",
        ),
        (
            "k3s",
            "partition: { on: one-master, from: others }",
            "`restore`",
        ),
    ] {
        let (code, printed) = plan(distribution, "stacked-3", step);
        assert!(code == Some(0) && printed.contains(expected), "{printed}");
    }
}

#[test]
fn suite_starts_with_cut_off_each_master_without_power_control() {
    let (code, printed) = plan_with("--suite", "k3s", "");
    let position = |text| printed.find(text).unwrap_or_else(|| panic!("{printed}"));
    assert!(position("cut-off-each-master") < position("crashed-master"));
    assert!(
        code == Some(0) && printed.contains("skipped kill-each-master"),
        "{printed}"
    );
}

#[test]
fn suite_partitions_machines_that_it_cannot_isolate() {
    let (code, printed) = plan_with("--suite", "k3s", "");
    assert_eq!(code, Some(0), "{printed}");
    assert!(printed.contains("skipped isolated-leader"), "{printed}");
    assert!(
        printed.lines().any(|line| line == "minority-partition"),
        "{printed}"
    );
}

#[test]
fn plan_rejects_unsupported_steps_with_position_and_fix() {
    let mut errors = String::new();
    for (distribution, topology, step) in [
        (
            "k3s",
            "stacked-3",
            "stop-service: { service: etcd, on: m2 }",
        ),
        (
            "rke2",
            "stacked-3",
            "restart-service: { service: kubelet, on: m2 }",
        ),
        ("rke2", "stacked-3", "wipe: m2"),
        ("kubeadm", "stacked-3", "kill: m2"),
        ("kubeadm", "stacked-3", "isolate: m1"),
        ("kubeadm", "stacked-3", "block: { on: m1, ports: [22] }"),
        ("kubeadm", "stacked-3", "kill: master2"),
        ("kubeadm", "stacked-5", "kill: m1"),
        ("kubeadm", "stacked-3-workers", "kill: m1"),
    ] {
        let (code, printed) = plan(distribution, topology, step);
        assert_eq!(code, Some(2), "{printed}");
        assert!(printed.contains("planned.yaml:"), "{printed}");
        errors += &format!(
            "{distribution}, {topology}, {step}\n{}\n",
            common::errors(&printed)
        );
    }
    insta::assert_snapshot!(errors);
}

/// Runs Quorate with `--cluster` and a file that lists `machines`, or no file. Returns the exit code
/// and the combined output.
fn with_machines(args: &[&str], machines: Option<&str>) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().unwrap();
    if let Some(machines) = machines {
        let cluster = format!(
            "name: theirs\nallow-disruption: false\ndistribution: kubeadm\napi: masters\n\
             network: 198.51.100.0/24\nmachines:\n{machines}"
        );
        std::fs::write(directory.path().join("cluster.yaml"), cluster).unwrap();
    }
    let scenario = "name: planned\ntopology: single\nsteps:\n  - reboot: 198.51.100.1\n  \
                    - reboot: [cp.zone-a, b]\n  - reboot: cp.zone-b\n";
    std::fs::write(directory.path().join("planned.yaml"), scenario).unwrap();
    let command = common::command([args, &["--cluster", "cluster.yaml"]].concat());
    let output = command.dir(directory.path()).run().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code(), printed.unwrap())
}

#[test]
fn cluster_file_and_targets_accept_node_names() {
    let machines = "  198.51.100.1: { role: master, ip: 198.51.100.1, ssh: a }
  cp.zone-a: { role: master, ip: 198.51.100.2, ssh: a }
  b: { role: master, ip: 198.51.100.3, ssh: a, node: cp.zone-b }
";
    let (code, printed) = with_machines(&["validate", "planned.yaml"], Some(machines));
    assert_eq!(code, Some(0), "{printed}");
    for (from, to, problem) in [
        ("cp.zone-b", "cp.zone-c", "unknown machine `cp.zone-b`"),
        ("  b:", "  cp-zone-a:", "two machines are named `cp-zone-a`"),
    ] {
        let machines = machines.replace(from, to);
        let (code, printed) = with_machines(&["validate", "planned.yaml"], Some(&machines));
        assert!(code == Some(2) && printed.contains(problem), "{printed}");
    }
}

#[test]
fn missing_or_invalid_cluster_file_gives_one_error() {
    for machines in [None, Some("  m1: { role: master, ip: nowhere, ssh: a }\n")] {
        for args in [
            ["run", "kill-master2", "stop-etcd"].as_slice(),
            &["run", "--suite"],
            &["plan", "kill-master2"],
            &["validate", "planned.yaml", "kill-master2"],
            &["explore"],
        ] {
            let (code, printed) = with_machines(args, machines);
            let errors = printed.lines().filter(|line| line.contains("error:"));
            assert_eq!((code, errors.count()), (Some(2), 1), "{args:?}: {printed}");
        }
    }
}

/// Runs `quorate plan` for three masters without SSH, whose `state` command is `state`.
fn plan_without_ssh(argument: &str, keys: &str, state: &str) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().unwrap();
    let cluster = format!(
        "name: theirs
allow-disruption: false
api: https://127.0.0.1:1
kubeconfig: missing
power: {{ off: touch switched, on: touch switched, state: '{state}' }}
machines:
  m1: {{ role: master, ip: 127.0.1.1 }}
  m2: {{ role: master, ip: 127.0.1.2, id: two }}
  m3: {{ role: master, ip: 127.0.1.3 }}
"
    );
    std::fs::write(directory.path().join("cluster.yaml"), cluster).unwrap();
    let scenario = format!("name: planned\ntopology: stacked-3\n{keys}\n");
    std::fs::write(directory.path().join("planned.yaml"), scenario).unwrap();
    let command = common::command(["plan", argument, "--cluster", "cluster.yaml"]);
    let output = command.dir(directory.path()).run().unwrap();
    assert!(!directory.path().join("switched").exists());
    let printed = String::from_utf8([output.stdout, output.stderr].concat());
    (output.status.code(), printed.unwrap())
}

#[test]
fn plan_shows_power_states_and_what_is_unobserved_without_ssh() {
    let kill = "steps: [{ kill: m1 }]";
    let state = "test $ID = two && echo poweredOff || echo poweredOn";
    let (code, printed) = plan_without_ssh("planned.yaml", kill, state);
    assert_eq!(code, Some(0), "{printed}");
    for (machine, details) in [("m1", "running, no SSH"), ("m2", "stopped, no SSH")] {
        let is_shown = |line: &str| line.trim().starts_with(machine) && line.ends_with(details);
        assert!(printed.lines().any(is_shown), "{printed}");
    }
    assert_eq!(printed.matches("does not observe").count(), 1, "{printed}");

    let (code, printed) = plan_without_ssh("planned.yaml", kill, "./no-such-tool");
    assert!(
        code == Some(2) && printed.contains("no-such-tool"),
        "{printed}"
    );
}

#[test]
fn plan_rejects_what_needs_ssh() {
    let mut errors = String::new();
    for keys in [
        "steps: [{ partition: { on: m1, from: others } }]",
        "steps: [{ stop-service: { service: kubelet, on: one-master } }]",
        "steps: [{ drain: one-master }, { reboot: chosen }]",
        "steps: [{ kill: etcd-leader }]",
        "steps: [{ run: { on: m2, command: id } }]",
        "steps: [{ expect: { etcd: healthy, within: 1m } }]",
        "steps: [{ expect: { dns: resolves, within: 1m } }]",
        "always: [{ api: { from: m3, outage-below: 1m } }]\nsteps: [{ kill: m1 }]",
    ] {
        let (code, printed) = plan_without_ssh("planned.yaml", keys, "echo on");
        assert!(
            code == Some(2) && printed.contains("planned.yaml:"),
            "{printed}"
        );
        errors += &format!("{keys}\n{}\n", common::errors(&printed));
    }
    insta::assert_snapshot!(errors);
}

#[test]
fn suite_skips_what_needs_ssh() {
    let (code, printed) = plan_without_ssh("--suite", "", "echo on");
    assert!(printed.contains("skipped stop-etcd"), "{printed}");
    let errors = common::errors(&printed);
    assert_eq!((code, errors.lines().count()), (Some(2), 2), "{printed}");
    assert!(errors.contains("run `kill-each-node`"), "{printed}");
}

#[test]
fn round_for_each_machine_says_that_no_balancer_is_listed() {
    for (each, has_note) in [("machine", true), ("master", false)] {
        let scenario = format!(
            "name: planned\ntopology: stacked-3\nrepeat: per-{each}\n\
             steps: [partition: {{ on: next-{each}, from: others }}, restore: chosen]"
        );
        let (code, printed) = plan_with("planned.yaml", "kubeadm", &scenario);
        let is_noted = printed.contains("lists no load balancer");
        assert_eq!((code, is_noted), (Some(0), has_note), "{printed}");
    }
}
