use std::fs;

use tempfile::TempDir;

use super::*;

/// Two UIDs in the format that the kubelet gives static pods, and one from the API server.
const STATIC: &str = "0123456789abcdef0123456789abcdef";
const OTHER_STATIC: &str = "fedcba9876543210fedcba9876543210";
const TENANT: &str = "01234567-89ab-cdef-0123-456789abcdef";

/// The contents of `/proc/PID/cgroup` for different cgroup drivers and versions.
const GROUPS: [&str; 3] = [
    "4:memory:/kubepods/burstable/podUID/c0ffee\n0::/\n",
    "0::/kubepods/burstable/podUID/c0ffee\n",
    "0::/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-podUID.slice/cri-containerd-c0ffee.scope\n",
];

/// A fake `/proc` and `/var/log` for a machine called master1. Every process is named etcd.
struct FakeMachine {
    root: TempDir,
    group: &'static str,
}

impl FakeMachine {
    fn with_decoys(group: &'static str) -> Self {
        let machine = Self {
            root: tempfile::tempdir().unwrap(),
            group,
        };
        machine.process(10, 10, "0::/system.slice/bystander.service\n", "");
        machine.container(11, 11, "tenant_etcd-master1", TENANT, "etcd");
        machine.container(12, 12, "kube-system_etcd-0", TENANT, "etcd");
        machine.container(
            13,
            13,
            "kube-system_etcd-events-master1",
            OTHER_STATIC,
            "etcd",
        );
        machine.container(14, 14, "kube-system_etcd-master1", STATIC, "sidecar");
        // A pod can spoof its mounts, but not its cgroup.
        machine.process(
            15,
            15,
            &group.replace("UID", TENANT),
            &format!("/volume/{STATIC}/containers/etcd/1"),
        );
        machine
    }

    fn container(&self, pid: u32, started: u32, pod: &str, uid: &str, name: &str) {
        fs::create_dir_all(self.root.path().join(format!("var/log/pods/{pod}_{uid}"))).unwrap();
        let mount = format!("/var/lib/kubelet/pods/{uid}/containers/{name}/5e1f");
        self.process(pid, started, &self.group.replace("UID", uid), &mount);
    }

    fn process(&self, pid: u32, started: u32, group: &str, mount: &str) {
        let directory = self.root.path().join(format!("proc/{pid}"));
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("cgroup"), group).unwrap();
        fs::write(
            directory.join("mountinfo"),
            format!("7 6 8:1 {mount} /dev/termination-log rw\n"),
        )
        .unwrap();
        fs::write(
            directory.join("stat"),
            format!("{pid} (etcd) S {}{started} 0\n", "1 ".repeat(18)),
        )
        .unwrap();
    }

    fn run(&self, script: &str) -> String {
        let bash = Command::new("bash").args([
            "-c",
            &with_functions(&format!("set -euo pipefail\n{script}")),
        ]);
        let bash = bash
            .env("FAKE_ROOT", self.root.path())
            .env("HOSTNAME", "Master1.example.com");
        bash.run(&CancellationToken::new()).unwrap().stdout
    }
}

#[test]
fn static_pod_pid_matches_container_not_process_name() {
    for group in GROUPS {
        let machine = FakeMachine::with_decoys(group);
        assert_eq!(machine.run("static_pod_pid etcd"), "", "{group}");
        machine.container(900, 50, "kube-system_etcd-master1", STATIC, "etcd");
        // A probe process, started after PIDs wrapped around.
        machine.container(20, 100, "kube-system_etcd-master1", STATIC, "etcd");
        assert_eq!(machine.run("static_pod_pid etcd"), "900\n", "{group}");
        assert_eq!(machine.run("static_pod_pid kube-apiserver"), "", "{group}");
    }
}

#[test]
fn pod_pid_matches_namespace_and_name_prefix() {
    for group in GROUPS {
        let machine = FakeMachine::with_decoys(group);
        assert_eq!(machine.run("pod_pid db || echo none"), "none\n");
        let uid = "11111111-89ab-cdef-0123-456789abcdef";
        machine.container(900, 50, "default_db-0", uid, "postgres");
        // The sandbox is older, but is not one of the pod's containers.
        machine.process(800, 40, &group.replace("UID", uid), "");
        assert_eq!(machine.run("pod_pid db"), "900\n", "{group}");
        assert_eq!(machine.run("pod_pid default/db-0"), "900\n", "{group}");
        assert_eq!(machine.run("pod_pid shop/db || echo $?"), "1\n");
        assert_eq!(machine.run("bash -c 'pod_pid db'"), "900\n", "{group}");
        let after_crash = r#"rm -r "$FAKE_ROOT/proc/900"; pod_pid db || echo $?"#;
        assert_eq!(machine.run(after_crash), "2\n", "{group}");
    }
}

#[test]
fn quorate_processes_includes_chroots_and_excludes_conmon() {
    for group in GROUPS {
        let machine = FakeMachine::with_decoys(group);
        let uid = "11111111-89ab-cdef-0123-456789abcdef";
        let group = group.replace("UID", uid);
        machine.container(900, 50, "default_proxy", uid, "haproxy");
        machine.process(901, 51, &group, "");
        machine.process(902, 49, &group.replace("c0ffee", "conmon-c0ffee"), "");
        let found = machine.run(&format!("quorate_processes {uid}"));
        assert_eq!(found, "50 900\n51 901\n", "{group}");
    }
}

/// Self-reverting faults save the functions with `declare -f`, as this test does.
#[test]
fn static_pod_pid_works_in_subshell_with_different_node_name() {
    let machine = FakeMachine::with_decoys(GROUPS[0]);
    machine.container(
        900,
        50,
        "kube-system_kube-scheduler-ip-10-0-0-1.internal",
        STATIC,
        "kube-scheduler",
    );
    assert_eq!(
        machine.run(r#"bash -c "$(declare -f); static_pod_pid kube-scheduler""#),
        "900\n"
    );
}

#[test]
fn with_functions_preserves_line_numbers() {
    assert_eq!(
        FakeMachine::with_decoys(GROUPS[0]).run("echo $LINENO"),
        "2\n"
    );
}
