use std::path::Path;

use quorate_builder::topology::LoadOptions;

use super::*;
use crate::scenario::load;

/// Valid plans, one per line, as `[TOPOLOGY | ]STEP; STEP`. The default topology is `stacked-3`.
const GOOD: &str = "
isolate: etcd-leader; restore: chosen
partition: { on: master1 }; block: { on: master1, ports: [6443] }; restore: machines
isolate: minority; restore: masters
wipe: master2; restore: [master2, master3]; wipe: master3
isolate: master1; pause: master1; restore: { on: master1, only: pause }; restore: master1; kill: master1
drain: master1; stop-service: { service: cron, on: master1 }; kill: master1; pause: master2; restore: masters; kill: masters
stop-service: { service: etcd, on: master1 }; stop-service: { service: kubelet, on: master1 }; restore: master1; wipe: master1
kill-service: { service: cron, on: master1 }; restart-service: { service: cron.service, on: master1 }
slow: { on: master1, rate: 1mbit }; isolate: master1
stop-service: { service: kubelet, on: master1 }; kill-service: { service: etcd, on: master1 }
stop-service: { service: kubelet, on: master1 }; restart-service: { service: etcd, on: master2 }
stop-service: { service: kubelet, on: master1 }; reboot: master1; stop-service: { service: etcd, on: master1 }
stop-service: { service: kubelet, on: master1 }; kill: master1; start: master1; wipe: master1
stop-service: { service: etcd, on: master1 }; fill-disk: { on: master1 }; restore: master1
slow-disk: { on: master1, rate: 1MiB }; restart-service: { service: kubelet, on: master1 }
fill-etcd: master1; kill-service: { service: etcd, on: master1 }; restore: master1
stress-memory: { on: master1, leave: 1GiB }; restart-service: { service: etcd, on: master1 }; fill-etcd: master2; restore: masters
kill: one-master; kill: one-master; kill: one-master; start: chosen
external-etcd | kill-service: { service: etcd, on: etcd-leader }; kill: chosen
external-etcd | kill: one-master; expect: { node: chosen, is: not-ready, within: 1m }
kill: etcd-leader; expect: { node: chosen, is: not-ready, within: 90s }; start: chosen
stop-service: { service: etcd, on: minority }; restore: chosen
stop-service: { on: balancer, service: cron }; stop-service: { on: balancer, service: atd }; restore: balancer
stop-service: { on: master1, service: cron }; reboot: master1; stop-service: { on: master1, service: cron }
stacked-3-workers | kill: worker-of sh-cgi; start: chosen; kill: worker-of kube-system/coredns as lost; start: lost
expire: { on: master2, certificate: apiserver }; restore: master2
drain: master2; reboot: master2; restore: master2; delete-pod: app=db; kill: chosen
fault: { name: a, on: master1, inject: a, verify: a, revert: a }; fault: { name: b, on: masters, inject: b, verify: b, revert: b }; kill: master1; start: master1; restore: masters
partition: { on: not-etcd-leader, from: etcd-leader }; restore: chosen
run: { command: sleep 1, within: 1m, on: one-master as sick }; reboot: sick
stacked-3-workers | kill: one-worker as lost; wipe: one-master; start: lost
stacked-3-workers | upgrade: next-master; upgrade: [master2, worker1]
pause: one-master; hold: { not: { nodes: ready }, for: 10s }; restore: chosen
run: { command: sleep 1, within: 1m, snapshot: saved }; run: { command: sleep 1, within: 1m, snapshot: restored }
";

/// Invalid plans, as `STEPS => INDEX: PROBLEM => FIX`. `INDEX` identifies the rejected step, and
/// `PROBLEM` and `FIX` are prefixes of the expected messages.
const BAD: &str = "
upgrade: [master1, balancer] => 0: balancer does not run Kubernetes => list only masters and workers
drain: master1; drain: masters => 1: cannot `drain master1` while `drain` is active on that machine => write `- restore: master1`
drain: master1; kill: master1; restore: { on: master1, only: drain } => 2: master1 has been off since line 5 => write `- start: master1`
kill-pod: app=db; restore: chosen => 1: there is no fault on the node chosen on line 4 => remove
fault: { name: a, on: master1, inject: a, verify: a, revert: a }; fault: { name: a, on: masters, inject: b, verify: b, revert: b } => 1: cannot `fault a on master1` while `fault a` is active => write `- restore: master1`
restore: master1 => 0: there is no fault on master1 => remove
stop-service: { service: kubelet, on: master1 }; start: master1 => 1: master1 is not off => write `- restore: master1`
isolate: master1; pause: master1; restore: { on: master1, only: slow } => 2: there is no fault `slow` on master1 => write `- restore: { on: master1, only: pause }`
isolate: master1; restore: master2 => 1: there is no fault on master2 => write `- restore: master1` instead
isolate: master1; isolate: masters => 1: cannot `isolate master1` while `isolate` is active on that machine, since line 4 => write
isolate: master1; partition: { on: master1 } => 1: cannot `partition master1 from all others` while `isolate` is active => write
skew-clock: { on: master1, by: 5m }; pause: master1 => 1: cannot `pause master1` while `skew-clock` is active => write
partition: { on: master1 }; kill: master1 => 1: cannot `kill master1` while `partition` is active on that machine => write
slow-disk: { on: master1, rate: 1MiB }; reboot: master1 => 1: cannot `reboot master1` while `slow-disk` is active => write
isolate: minority; stop: chosen => 1: cannot `stop minority from line 4` while `isolate` is active => write `- restore: chosen`
kill: one-worker => 0: `one-worker` selects no machine out of 0 workers => use a topology with more workers
wipe: majority => 0: etcd would lose its quorum: 2 of 3 => wipe fewer
wipe: masters => 0: etcd would lose its quorum: 3 of 3 => wipe fewer
kill: master1; wipe: master2 => 1: etcd would lose its quorum: 2 of 3 => wipe fewer
isolate: one-master; wipe: one-master => 1: etcd would lose its quorum: 2 of 3 => wipe fewer
pause: master1; isolate: master1 => 1: master1 has been paused since line 4 => write `- restore: master1`
stop-service: { service: kubelet, on: master1 }; stop-service: { service: etcd, on: master1 } => 1: cannot `stop-service etcd on master1` while `stop-service kubelet` is active on that machine, since line 4 => write `- restore: master1`
stop-service: { service: kubelet, on: master1 }; restart-service: { service: kube-scheduler, on: masters } => 1: cannot `restart-service kube-scheduler on master1` => write
stop-service: { service: etcd, on: master1 }; stop-service: { service: kubelet, on: master1 }; restore: { on: master1, only: etcd } => 2: `restore` cannot revert `stop-service etcd` while `stop-service kubelet on master1` is active => write
stop-service: { service: containerd, on: master1 }; wipe: master1 => 1: cannot `wipe master1` while `stop-service containerd` is active => write
wipe: master1; stop-service: { service: kubelet, on: master1 }; restore: { on: master1, only: wipe } => 2: `restore` cannot revert `wipe` while `stop-service kubelet on master1` is active, since line 5 => write
fill-etcd: master1; stop-service: { service: etcd, on: master1 } => 1: cannot `stop-service etcd on master1` while `fill-etcd` is active => write
partition: { on: master1, from: others }; wipe: master1 => 1: cannot `wipe master1` while `partition` is active => write
stop-service: { service: etcd, on: master1 }; slow-disk: { on: master1, rate: 1MiB } => 1: cannot `slow-disk master1 to 1MiB/s` while `stop-service etcd` is active on that machine => write
stop-service: { service: etcd, on: master1 }; wipe: master1 => 1: cannot `wipe master1` while `stop-service etcd` is active on that machine => write
wipe: master1; slow-disk: { on: master1, rate: 1MiB } => 1: cannot `slow-disk master1 to 1MiB/s` while `wipe` is active on that machine => write
wipe: master1; kill-service: { service: etcd, on: master1 } => 1: cannot `kill-service etcd on master1` while `wipe` is active => write
slow-disk: { on: master1, rate: 1MiB }; restart-service: { service: etcd, on: master1 } => 1: cannot `restart-service etcd on master1` while `slow-disk` is active => write
isolate: master1; wipe: master1 => 1: cannot `wipe master1` while `isolate` is active => write
stress-memory: { on: master1, leave: 64MiB }; kill: master1 => 1: cannot `kill master1` while `stress-memory` is active => write `- restore: master1`
stress-memory: { on: master1, leave: 64MiB }; fill-etcd: master1 => 1: cannot `fill-etcd master1` while `stress-memory` is active => write
stress-memory: { on: master1, leave: 64MiB }; expire: { on: master1, certificate: apiserver } => 1: cannot `expire apiserver on master1` while `stress-memory` is active => write
slow-disk: { on: master1, rate: 1MiB }; stress-memory: { on: master1, leave: 64MiB } => 1: cannot `stress-memory master1 leaving 64MiB` while `slow-disk` is active => write
stop-service: { service: kubelet, on: master1 }; reboot: master1; restore: master1 => 2: there is no fault on master1 => remove
kill: masters; kill: one-master => 1: cannot select `one-master`: 3 of 3 masters => revert
kill: majority; kill: majority => 1: cannot select `majority`: 2 of 3 masters => revert
kill: one-master; start: master1 => 1: master1 is not off => write `- start: chosen` instead
external-etcd | kill: one-master; wipe: chosen => 1: `chosen` refers to one of the masters (`one-master` on line 4) => list the machines
external-etcd | kill: etcd-leader; expect: { node: chosen, is: not-ready, within: 1m } => 1: `chosen` refers to one of the etcd machines => list
external-etcd | pause: etcd-leader; expect: { api: { is: reachable, on: chosen }, within: 1m } => 1: `chosen` refers to one of the etcd machines => list
external-etcd | isolate: etcd-leader; restart-service: { service: kube-apiserver, on: chosen } => 1: `chosen` refers to one of the etcd machines => list
expect: { not: { lease: kube-scheduler, is: moved }, within: 60s } => 0: the kube-scheduler Lease cannot have moved => add a fault
kill: master2; kill: master2; start: [master1, master2] => 1: master2 has been off since line 4 => write
kill: master2; stop: masters => 1: master2 has been off since line 4 => write
stop: master2; pause: master2 => 1: master2 has been off since line 4 => write
pause: master2; kill: master2 => 1: master2 has been paused since line 4 => write
start: master2 => 0: master2 is not off => remove
pause: master2; start: master2 => 1: master2 is not off => write `- restore: master2`
kill: master2; start: masters => 1: master1 is not off => write `- start: master2` instead
kill: master2; start: master2; start: master2 => 2: master2 is not off => remove
stop-service: { on: master1, service: cron }; stop-service: { on: masters, service: cron } => 1: cannot `stop-service cron on master1` while `stop-service cron` is active on that machine, since line 4 => write `- restore: master1`
run: { command: sleep 1, within: 1m, on: chosen } => 0: `chosen` is undefined => use a machine name
run: { command: sleep 1, within: 1m, snapshot: restored } => 0: no earlier step saves an etcd snapshot => add `snapshot: saved`
partition: { on: master1, from: chosen } => 0: `chosen` is undefined => use a machine name
expire: { on: master1, certificate: apiserver }; reboot: master1 => 1: cannot `reboot master1` while `expire apiserver` is active on that machine, since line 4 => write `- restore: master1`
kill: majority; run: { command: x, within: 1m, on: one-master }; start: chosen => 2: one-master from line 5 is not off => write `- start: victim` (with `majority as victim` on line 4) instead
kill: vip-holder => 0: the cluster has no virtual IP => use a topology with a virtual IP, such as `stacked-3-vip`
expect: { virtual-ip: held, within: 1m } => 0: the cluster has no virtual IP => use a topology
kill: worker-of sh-cgi => 0: `worker-of` selects no machine out of 0 workers => use a topology
stop-service: { service: etcd, on: master1 }; kill-service: { service: etcd, on: masters } => 1: cannot `kill-service etcd on master1` while `stop-service etcd` is active on that machine => write `- restore
kill: master1; stop-service: { service: etcd, on: master1 } => 1: master1 has been off since line 4 => write
start: chosen => 0: `chosen` is undefined => use a machine name
expect: { node: chosen, is: ready, within: 1m } => 0: `chosen` is undefined => use a machine name
reboot: one-master; partition: { on: chosen, from: one-master } => 1: `from` makes a new selection => name the earlier selection
kill: one-master; start: one-master => 1: `start` reverts an earlier fault => write `- start: chosen` instead
kill: one-master; kill: chosen => 1: one-master from line 4 has been off since line 4 => write `- start: chosen`
kill: one-master; kill: one-master; start: chosen; start: chosen => 3: one-master from line 5 is not off => write `- start: victim` (with `one-master as victim` on line 4) instead
pause: etcd-leader; start: chosen => 1: etcd-leader from line 4 is not off => write `- restore: chosen`
start: first; kill: one-master as first => 0: no earlier step defines the selection `first` => move this step after
kill: one-master as first; start: first; start: first => 2: first is not off => remove
kill: one-master as first; kill: one-master as second; start: second; kill: first => 3: first has been off => write `- start: first`
isolate: one-master as first; kill: one-master; kill: first => 2: cannot `kill first` => write `- restore: first`
";

/// Loads a scenario from semicolon-separated steps. The first step is on line 4.
fn scenario(steps: &str) -> Scenario {
    let (topology, steps) = steps.split_once(" | ").unwrap_or(("stacked-3", steps));
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("scenario.yaml");
    let steps: String = steps
        .split("; ")
        .map(|step| format!("  - {step}\n"))
        .collect();
    std::fs::write(
        &file,
        format!("name: planned\ntopology: {topology}\nsteps:\n{steps}"),
    )
    .unwrap();
    load(&file, &LoadOptions::default()).unwrap().scenario
}

fn plan(steps: &str) -> Problems {
    check(&scenario(steps))
}

fn titles(steps: &str) -> Vec<String> {
    let scenario = scenario(steps);
    assert!(!check(&scenario).has_errors(), "{steps}");
    scenario.steps.iter().map(ToString::to_string).collect()
}

#[test]
fn check_accepts_compatible_steps() {
    for steps in GOOD.trim().lines() {
        let problems = plan(steps);
        assert!(!problems.has_errors(), "{steps}: {problems:?}");
    }
}

#[test]
fn check_rejects_wiping_half_of_the_members() {
    let fourth = "master4: { role: master, ip: 172.27.11.40, memory: 2GiB, cpus: 2 }";
    let problems = plan(&format!(
        "{{ extends: stacked-3, machines: {{ {fourth} }} }} | wipe: [master1, master2]"
    ));
    assert_only(
        &problems,
        "0: etcd would lose its quorum: 2 of 4",
        "wipe fewer",
        "four members",
    );
}

#[test]
fn check_rejects_impossible_steps_with_line_and_fix() {
    for case in BAD.trim().lines() {
        let [steps, problem, fix] = *case.split(" => ").collect::<Vec<_>>() else {
            panic!("{case}")
        };
        let problems = plan(steps);
        assert!(problems.has_errors(), "{case}");
        assert_only(&problems, problem, fix, case);
    }
}

/// Asserts that there is exactly one problem. `expected` is the step index and a prefix of the
/// message, such as `1: master1 is off`.
fn assert_only(problems: &Problems, expected: &str, fix: &str, case: &str) {
    let (index, message) = expected.split_once(": ").unwrap();
    let [problem] = *problems.iter().collect::<Vec<_>>() else {
        panic!("{case}: {problems:?}")
    };
    assert_eq!(
        problem.position().unwrap().0,
        index.parse::<usize>().unwrap() + 4,
        "{case}"
    );
    assert!(
        problem.message().starts_with(message) && problem.help().unwrap().starts_with(fix),
        "{case}: {problem:?}"
    );
}

#[test]
fn check_accepts_all_shipped_scenarios() {
    for entry in Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../scenarios")
        .read_dir()
        .unwrap()
    {
        let path = entry.unwrap().path();
        if path.is_file() {
            let problems = check(&load(&path, &LoadOptions::default()).unwrap().scenario);
            assert!(problems.is_empty(), "{}: {problems:?}", path.display());
        }
    }
}

#[test]
fn check_reports_all_independent_errors() {
    let problems = plan("start: master1; kill: master2; start: master3");
    assert!(problems.has_errors());
    assert_eq!(
        problems
            .iter()
            .map(|problem| problem.position().unwrap().0)
            .collect::<Vec<_>>(),
        [4, 6]
    );
}

#[test]
fn steps_keep_their_order_lines_and_deadlines() {
    let scenario =
        scenario("expect: { nodes: ready, within: 90s }; kill: [master1, master2]; hold: 30s");
    let steps: Vec<_> = scenario
        .steps
        .iter()
        .map(|step| (step.to_string(), step.line(), step.max_duration()))
        .collect();
    let expected = [
        (
            "expect all nodes Ready within 1m30s",
            4,
            Duration::from_secs(90),
        ),
        ("kill master1, master2", 5, fault::INJECTION_TIMEOUT),
        ("hold for 30s", 6, Duration::from_secs(30)),
    ];
    assert_eq!(
        steps,
        expected.map(|(title, line, limit)| (title.to_owned(), line, limit))
    );
}

#[test]
fn titles_include_fault_parameters() {
    for (step, title) in [
        (
            "stop-service: { service: etcd, on: master2 }",
            "stop-service etcd on master2",
        ),
        (
            "partition: { on: master1 }",
            "partition master1 from all others",
        ),
        (
            "partition: { on: master1, from: other-masters, direction: in }",
            "partition master1 from the other masters (incoming only)",
        ),
        (
            "stacked-3-workers | partition: { on: master1, from: workers }",
            "partition master1 from worker1, worker2",
        ),
        (
            "block: { on: masters, ports: [2379, 2380] }",
            "block master1, master2, master3 on ports 2379, 2380",
        ),
        (
            "slow: { on: master1, rate: 500kbit, loss: 5% }",
            "slow master1 to 500kbit/s dropping 5%",
        ),
        (
            "fill-disk: { on: master1, leave: 1MiB }",
            "fill-disk master1 leaving 1MiB",
        ),
        (
            "slow-disk: { on: master1, rate: 64KiB }",
            "slow-disk master1 to 64KiB/s",
        ),
        (
            "stress-memory: { on: balancer, leave: 100MiB }",
            "stress-memory balancer leaving 100MiB",
        ),
        (
            "skew-clock: { on: balancer, by: -5m }",
            "skew-clock balancer by -5m",
        ),
    ] {
        assert_eq!(titles(step), [title]);
    }
}

#[test]
fn titles_name_chosen_machines() {
    let steps = "kill: one-master as first; kill: one-master as second; expect: { node: first, is: not-ready, within: 90s }; start: first; start: chosen";
    let expected = [
        "expect first NotReady within 1m30s",
        "start first",
        "start the chosen machines",
    ];
    assert_eq!(titles(steps)[0], "kill one-master as first");
    assert_eq!(titles(steps)[2..], expected);
}
