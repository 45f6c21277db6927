//! Tests host and provisioning problems. The run must end with an error, suggest a fix, and clean
//! up.

use std::time::Duration;

use quorate_model::event::{EventKind, Verdict};
use quorate_scenarios::host::{Foreign, SmallDisk};
use quorate_scenarios::{Bench, fixture, free_network, host, label};
use rustix::process::Signal;

crate::case::cases! {
    Quick, DedicatedSmall: missing_docker_daemon_suggests_starting_it;
    Quick, DedicatedSmall: missing_vagrant_suggests_installing_it;
    Lifecycle, DedicatedSmall: haproxy_template_error_is_shown;
    Quick, DedicatedSmall: requested_network_in_use_is_reported_and_kept;
    Lifecycle, DedicatedSmall: concurrent_runs_use_different_networks;
    Ci, DedicatedSmall: etcd_crash_during_init_is_reported_with_logs;
    Lifecycle, DedicatedSmall: partial_vagrant_failure_removes_created_machines;
    Quick, DedicatedSmall, Root: full_host_disk_is_an_error_and_machines_are_removed;
}

fn assert_run_error(bench: &Bench, reason: &[&str]) {
    let run = bench.run(&fixture("hold-single.yaml"), &[]);
    run.assert(Verdict::Error)
        .assert_reason(reason)
        .assert_clean(bench);
    assert!(
        run.output.contains(reason[0]),
        "the reason was not printed{}",
        run.details()
    );
}

fn missing_docker_daemon_suggests_starting_it(bench: Bench) {
    let missing_socket = format!(
        "unix://{}",
        bench.directory().join("missing.sock").display()
    );
    assert_run_error(
        &bench.env("DOCKER_HOST", missing_socket),
        &["the Docker daemon is not responding", "fix: start it"],
    );
}

fn missing_vagrant_suggests_installing_it(bench: Bench) {
    let path = host::path_without(bench.directory(), "vagrant");
    assert_run_error(
        &bench.env("PATH", path),
        &["vagrant is not on the PATH", "fix: install it"],
    );
}

fn haproxy_template_error_is_shown(bench: Bench) {
    let run = bench.run(&fixture("haproxy-refuses.yaml"), &[]);
    let reason = [
        "start the load balancer on balancer",
        "haproxy-refuses.cfg:6",
        "unknown keyword 'balanced'",
    ];
    run.assert(Verdict::Error)
        .assert_reason(&reason)
        .assert_clean(&bench);
}

fn requested_network_in_use_is_reported_and_kept(bench: Bench) {
    let (network, _reservation) = free_network();
    let network = network.to_string();
    let foreign = Foreign::network(&network);
    let bench = bench.env("QUORATE_NETWORK", &network);
    assert_run_error(&bench, &["is in use", "fix:", "--network"]);
    assert!(
        foreign.exists(),
        "Quorate removed a network that it does not own"
    );
}

fn concurrent_runs_use_different_networks(bench: Bench) {
    let start = || {
        let mut run = bench.start(&fixture("hold-single.yaml"), &[]);
        run.directory();
        run
    };
    let runs = [start(), start()].map(|mut run| {
        run.wait_for_event("a machine started", |what| {
            matches!(what, EventKind::Machine { .. })
        });
        run.signal(Signal::INT);
        run.finish()
    });
    let addresses = runs.each_ref().map(|run| {
        let vagrantfile =
            std::fs::read_to_string(run.directory().join("vagrant/Vagrantfile")).unwrap();
        vagrantfile
            .lines()
            .find_map(|line| line.split_once(" ip: "))
            .unwrap()
            .1
            .to_owned()
    });
    assert_ne!(addresses[0], addresses[1]);
    for run in &runs {
        run.assert(Verdict::Interrupted).assert_clean(&bench);
    }
}

fn etcd_crash_during_init_is_reported_with_logs(bench: Bench) {
    let mut run = bench.start(&fixture("hold-single.yaml"), &[]);
    run.wait_for_start("initialize the cluster");
    let master = format!("{}-master1", run.label());
    duct::cmd!("docker", "exec", "-i", master, "bash", "-s")
        .stdin_path(fixture("wrong-etcd-flag.sh"))
        .run()
        .unwrap();
    let run = run.finish();
    run.assert(Verdict::Error)
        .assert_reason(&["initialize the cluster"])
        .assert_clean(&bench);
    let error = "flag provided but not defined: -no-such-flag";
    let cause = run.cause();
    assert!(
        cause.starts_with("master1: etcd exited with 2") && cause.contains(error),
        "{cause}{}",
        run.details()
    );
    let page = std::fs::read_to_string(run.directory().join("report.html")).unwrap();
    assert!(
        page.contains(error) && run.output.contains(error),
        "{}",
        run.details()
    );
    let logs = bench.quorate(&["logs", "master1", "--margin", "5m"]);
    let logs = String::from_utf8(logs.stdout).unwrap();
    assert!(
        logs.lines()
            .any(|line| line.contains("etcd-master1") && line.ends_with(error)),
        "{logs}"
    );
}

fn partial_vagrant_failure_removes_created_machines(bench: Bench) {
    let path = host::path_with_script(bench.directory(), "vagrant", "vagrant-name-taken.sh");
    let bench = bench
        .env("PATH", path)
        .env("QUORATE_TEST_VAGRANT", host::which("vagrant"));
    let mut run = bench.start(&fixture("hold-single.yaml"), &[]);
    let run_label = run.label();
    let foreign = Foreign::container_named(format!("{run_label}-master1"));
    run.wait_for("a machine was created", || {
        (!host::containers(&run_label).is_empty()).then_some(())
    });
    let run = run.finish();
    run.assert(Verdict::Error)
        .assert_reason(&[
            "cannot create the machines",
            "already in use",
            "vagrant.log",
        ])
        .assert_clean(&bench);
    assert!(
        foreign.exists(),
        "Quorate removed a container that it does not own"
    );
    for (file, expected) in [
        (
            "events.jsonl",
            "the logs of master1 are incomplete: the machine does not exist (not created by Vagrant)",
        ),
        ("report.html", "the logs of master1 are incomplete"),
        ("logs/removal.log", "Deleting the container"),
    ] {
        let text = std::fs::read_to_string(run.directory().join(file)).unwrap();
        assert!(
            text.contains(expected),
            "{file} does not contain `{expected}`{}",
            run.details()
        );
    }
}

fn full_host_disk_is_an_error_and_machines_are_removed(bench: Bench) {
    let disk = SmallDisk::mount(8);
    let bench = bench.state_in(disk.directory());
    let mut run = bench.start(&fixture("hold-single.yaml"), &[]);
    let label = label(&run.directory());
    run.wait_for_event("a machine started", |what| {
        matches!(what, EventKind::Machine { .. })
    });
    let filler = disk.fill();
    let run = run.finish();
    assert_eq!(run.exit_code(), Some(2), "{}", run.details());
    for text in [
        "error",
        "No space left on device",
        "fix: free some disk space",
    ] {
        assert!(
            run.output.contains(text),
            "the output does not contain `{text}`{}",
            run.details()
        );
    }
    assert_eq!(
        host::containers_and_networks(&label),
        Vec::<String>::new(),
        "leaked resources{}",
        run.details()
    );
    std::fs::remove_file(filler).unwrap();
    // The run could not record the removal on a full disk, so it stays orphaned until `clean`.
    assert!(bench.quorate(&["clean"]).status.success());
    bench.wait_for_processes(Duration::from_secs(10));
    assert!(
        bench.ls().starts_with("no run has machines"),
        "{}",
        bench.ls()
    );
}
