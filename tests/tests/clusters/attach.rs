//! Attaches to the cluster of `examples/tutorial`, which knows nothing of Quorate, and breaks it.

#![allow(clippy::print_stdout)]

use std::fs::{File, Permissions};
use std::io::{PipeWriter, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::{Duration, Instant};

use duct::{Expression, cmd};
use ipnet::Ipv4Net;
use quorate_model::event::{EventKind, Verdict};
use quorate_model::record::Recorder;
use quorate_providers::artifact::{ImageFormat, SoftwareRequest, node_image};
use quorate_providers::machine::network::Reservation;
use quorate_providers::machine::providers;
use quorate_providers::machine::site::{MachineSite, VmBox};
use quorate_scenarios::{Bench, block_on, canary, fixture, free_network, host, timing, workspace};
use quorate_steps::fault::LEASE;
use rustix::process::Signal;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

crate::case::cases! {
    Ci, OneMaster: an_attached_cluster_is_only_broken_if_allowed_and_repaired_after_a_killed_run;
    Existing, DedicatedLarge: the_cluster_of_the_tutorial_is_broken_and_left_as_it_was;
    Existing, DedicatedLarge: a_wrong_balancer_wrong_credentials_and_a_stopped_machine_are_noticed;
    Existing, DedicatedLarge: machines_without_vagrant_are_reached_by_ssh_and_switched_by_commands;
    Existing, DedicatedLarge: an_unusual_cluster_is_as_it_was_after_every_fault;
    Existing, DedicatedLarge: clean_reverts_a_fault_of_the_user_and_a_drain_without_the_files_of_the_scenario;
    Existing, DedicatedLarge, Root: faults_end_by_themselves_if_this_host_loses_its_network;
    Existing, DedicatedLarge: a_cluster_is_as_it_was_after_a_run_was_killed_at_any_moment;
    Existing, DedicatedLarge: rust_tests_leave_the_cluster_as_it_was_however_they_end;
    Existing, DedicatedLarge: the_workload_of_a_scenario_is_removed_and_takes_nothing_over;
    Existing, DedicatedLarge, Helm: clean_spares_the_work_of_a_colleague_and_does_not_wait_for_a_sick_machine;
    Existing, DedicatedLarge: services_are_found_where_other_distributions_have_them;
}

/// The cluster of the tutorial, in a directory of its own.
struct Tutorial {
    _cleanup: Cleanup,
    directory: TempDir,
    env: [(&'static str, String); 2],
    _reservation: Reservation,
}

impl Tutorial {
    /// Brings the cluster up as a reader of the tutorial would, but with a fence.
    fn up() -> Self {
        let recorder = Recorder::unwritten();
        let cancel = CancellationToken::new();
        let request = SoftwareRequest::default();
        let image = block_on(node_image(ImageFormat::Image, &request, &recorder, &cancel))
            .unwrap()
            .reference;
        let (network, reservation) = free_network();
        let prefix = network
            .network()
            .to_string()
            .strip_suffix(".0")
            .unwrap()
            .to_owned();
        let directory = tempfile::Builder::new()
            .prefix("tutorial-")
            .tempdir()
            .unwrap();
        cmd!("cp", "-r", "Vagrantfile", "provision", directory.path())
            .dir(workspace().join("examples/tutorial"))
            .run()
            .unwrap();
        let common = File::options()
            .append(true)
            .open(directory.path().join("provision/common.sh"));
        let fence = std::fs::read(fixture("firewall-tutorial.sh")).unwrap();
        common.unwrap().write_all(&fence).unwrap();
        let env = [("IMAGE", image), ("NETWORK", prefix)];
        let tutorial = Self {
            _cleanup: Cleanup::new(directory.path(), network),
            directory,
            env,
            _reservation: reservation,
        };
        // Vagrant looks at all containers of this host, and fails if another test removes one of
        // them meanwhile.
        let up = || tutorial.try_vagrant(&["up", "--provider", "docker"]);
        let started = Instant::now();
        let mut result = up();
        for _ in 0..5 {
            if !result
                .as_ref()
                .is_err_and(|output| output.contains("No such") || output.contains("not found"))
            {
                break;
            }
            result = up();
        }
        result.unwrap_or_else(|output| panic!("vagrant up:\n{output}"));
        timing::record_wait("vagrant up", started.elapsed().as_secs_f64());
        timing::record_cluster();
        tutorial
    }

    /// Lets the Vagrant of a bench find this cluster.
    fn configure(&self, bench: Bench) -> Bench {
        self.env
            .iter()
            .fold(bench, |bench, (name, value)| bench.env(name, value))
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn vagrant(&self, args: &[&str]) -> String {
        self.try_vagrant(args)
            .unwrap_or_else(|output| panic!("vagrant {args:?}:\n{output}"))
    }

    fn vagrant_command(&self, args: &[&str]) -> Expression {
        let vagrant = cmd("vagrant", args).dir(self.path());
        self.env
            .iter()
            .fold(vagrant, |vagrant, (name, value)| vagrant.env(name, value))
    }

    /// Returns the output of Vagrant, as an error if it failed.
    fn try_vagrant(&self, args: &[&str]) -> Result<String, String> {
        let output = host::capture(&self.vagrant_command(args)).unwrap();
        if output.status.success() {
            Ok(text(&output))
        } else {
            Err(text(&output))
        }
    }

    /// Runs a command on a machine as root.
    fn on(&self, machine: &str, command: &str) -> String {
        let id = self.id(machine).unwrap();
        host::output("docker", &["exec", &id, "sh", "-c", command])
    }

    /// The id of a machine's container, if Vagrant has created it.
    fn id(&self, machine: &str) -> Option<String> {
        let file = format!(".vagrant/machines/{machine}/docker/id");
        std::fs::read_to_string(self.path().join(file)).ok()
    }

    /// The ids of the containers that Vagrant created.
    fn ids(&self) -> Vec<String> {
        let machines = ["balancer", "master1", "master2", "master3"];
        machines.into_iter().filter_map(|it| self.id(it)).collect()
    }

    /// The ids of the containers, and whether they run.
    fn containers(&self) -> Vec<String> {
        let inspect = |id: &String| {
            host::output(
                "docker",
                &["inspect", "--format", "{{.Id}} {{.State.Running}}", id],
            )
        };
        self.ids().iter().map(inspect).collect()
    }
}

/// Removes the tutorial's cluster when it is dropped, or when the test is killed.
struct Cleanup {
    /// `remove-tutorial.sh`, which waits until `alive` is closed.
    script: duct::Handle,
    alive: Option<PipeWriter>,
    /// kubelet changes settings of this host's kernel. Quorate restores them when the network of its
    /// last run is gone, so the tutorial counts as a run with an empty network.
    site: MachineSite,
    _reservation: Reservation,
}

impl Cleanup {
    fn new(directory: &Path, network: Ipv4Net) -> Self {
        let (empty_network, _reservation) = free_network();
        let site = MachineSite {
            run: format!("tutorial-{}", std::process::id()),
            directory: directory.to_owned(),
            log: directory.join("cleanup.log"),
            network: empty_network,
            vm_box: VmBox::default(),
        };
        let (input, alive) = std::io::pipe().unwrap();
        let network = format!("vagrant_network_{network}");
        let script = cmd!(
            "setsid",
            fixture("remove-tutorial.sh"),
            directory,
            network,
            format!("{}-login", site.prefix()),
            format!("{}-private", site.prefix())
        )
        .stdin_file(input)
        .stdout_null()
        .stderr_null()
        .start()
        .unwrap();
        let docker = providers::by_name("docker").unwrap();
        block_on(docker.prepare(&site, &CancellationToken::new())).unwrap();
        Self {
            script,
            alive: Some(alive),
            site,
            _reservation,
        }
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        self.alive = None;
        let _ = self.script.wait();
        let docker = providers::by_name("docker").unwrap();
        let _ = block_on(docker.remove(&self.site.prefix()));
    }
}

/// Runs a script in `tests/fixtures` on all masters, one after the other. Returns what it
/// prints on each.
fn on_masters(tutorial: &Tutorial, script: &str) -> Vec<String> {
    let run = |container: &String| {
        let (id, _) = container.split_once(' ').unwrap();
        let bash = cmd!("docker", "exec", "--interactive", id, "bash", "-s");
        let run = host::capture(&bash.stdin_path(fixture(script))).unwrap();
        assert!(run.status.success(), "{}", text(&run));
        text(&run)
    };
    tutorial.containers()[1..].iter().map(run).collect()
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// The machines of a shared cluster stand in for the tutorial, which takes minutes to build.
fn an_attached_cluster_is_only_broken_if_allowed_and_repaired_after_a_killed_run(bench: Bench) {
    let vagrant = bench.persistent_cluster().unwrap().join("vagrant");
    let file = bench.directory().join("cluster.yaml");
    let [from, to] = [&vagrant, &file].map(|it| it.to_str().unwrap());
    bench.succeed(&["attach", from, "--output", to]);
    let scenario = fixture("existing-cluster.yaml");
    let refused = bench.run_on(&scenario, &file).finish();
    assert_eq!(refused.exit_code(), Some(2), "{}", refused.output);

    let found = std::fs::read_to_string(&file).unwrap();
    let allowed = found.replace("allow-disruption: false", "allow-disruption: true");
    std::fs::write(&file, allowed).unwrap();
    let mut killed = bench.run_on(&scenario, &file);
    killed.wait_for_start("hold for");
    killed.signal(Signal::KILL);
    killed.finish();

    let on_master = |command| bench.succeed(&["ssh", "master1", command]);
    let rules = "sudo nft list tables";
    assert!(on_master(rules).contains("quorate-block"));
    assert!(bench.ls().contains("active fault: block"), "{}", bench.ls());
    bench.succeed(&["clean"]);
    assert!(!on_master(rules).contains("quorate-block"));
    let namespaces = on_master("sudo kubectl --kubeconfig /etc/kubernetes/admin.conf get ns");
    assert!(!namespaces.contains("quorate"), "{namespaces}");
}

fn the_cluster_of_the_tutorial_is_broken_and_left_as_it_was(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let containers = tutorial.containers();
    let file = tutorial.path().join("cluster.yaml");
    let directory = tutorial.path().to_str().unwrap();
    let cluster = file.to_str().unwrap();

    // A master asks for a command to be run on this host.
    let owned = tutorial.path().join("owned");
    let exec = format!(
        "exec: {{ apiVersion: client.authentication.k8s.io/v1, command: touch, args: [{}] }}",
        owned.display()
    );
    let add = format!("/client-key-data:/a\\    {exec}");
    let master1 = &tutorial.ids()[1];
    host::output(
        "docker",
        &[
            "exec",
            master1,
            "sed",
            "--in-place=.before",
            &add,
            "/etc/kubernetes/admin.conf",
        ],
    );
    let attached = bench.quorate(&["attach", directory, "--output", cluster]);
    assert!(!owned.exists(), "the command in admin.conf was run");
    host::output(
        "docker",
        &[
            "exec",
            master1,
            "mv",
            "/etc/kubernetes/admin.conf.before",
            "/etc/kubernetes/admin.conf",
        ],
    );
    assert!(attached.status.success(), "{}", text(&attached));
    let found = std::fs::read_to_string(&file).unwrap();
    let prefix = &tutorial.env[1].1;
    for line in [
        "distribution: kubeadm".to_owned(),
        format!("api: https://{prefix}.200:6443"),
        format!("  balancer: {{ role: balancer, ip: {prefix}.200, vagrant: balancer }}"),
        format!("  master3: {{ role: master, ip: {prefix}.30, vagrant: master3 }}"),
    ] {
        assert!(
            found.lines().any(|found| found == line),
            "{line} is missing in\n{found}"
        );
    }

    // Nothing is broken before the file allows it.
    let refused = bench.run_on(&fixture("portable.yaml"), &file).finish();
    assert_eq!(refused.exit_code(), Some(2));
    assert!(
        refused.output.contains("`allow-disruption: true`"),
        "{}",
        refused.output
    );
    std::fs::write(
        &file,
        found.replace("allow-disruption: false", "allow-disruption: true"),
    )
    .unwrap();

    bench
        .run_on(&fixture("portable.yaml"), &file)
        .finish()
        .assert(Verdict::Passed)
        .assert_clean(&bench);

    // A killed run leaves a record of its faults.
    let mut killed = bench.run_on(&fixture("portable-fault.yaml"), &file);
    killed.wait_for_event(
        "a machine was killed",
        |what| matches!(what, EventKind::Fault { machine, .. } if machine == "master3"),
    );
    // Until then, a second run keeps its hands off the cluster, even with a cluster file of its
    // own.
    let copy = tutorial.path().join("copy.yaml");
    std::fs::copy(&file, &copy).unwrap();
    let second = bench.run_on(&fixture("portable.yaml"), &copy).finish();
    second
        .assert(Verdict::Error)
        .assert_reason(&["another run is using the cluster"]);
    assert!(
        !second.output.contains("restore the cluster"),
        "{}",
        second.output
    );
    killed.signal(Signal::KILL);
    killed.finish();
    let listed = bench.ls();
    for fault in [
        "active fault: stop-service kube-scheduler on master2",
        "active fault: kill master3",
    ] {
        assert!(listed.contains(fault), "{listed}");
    }
    let cleaned = bench.quorate(&["clean"]);
    assert!(cleaned.status.success(), "{}", text(&cleaned));
    assert!(bench.ls().starts_with("nothing"), "{}", bench.ls());

    // An interrupted run does not threaten the machines.
    let mut interrupted = bench.run_on(&fixture("portable-balanced.yaml"), &file);
    interrupted.wait_for_start("attach to the cluster");
    interrupted.signal(Signal::INT);
    let interrupted = interrupted.finish();
    interrupted
        .assert(Verdict::Interrupted)
        .assert_clean(&bench);
    assert!(
        interrupted
            .output
            .contains("collecting artifacts and cleaning up"),
        "{}",
        interrupted.output
    );

    // The same containers run, and nothing of Quorate is left in them.
    assert_eq!(tutorial.containers(), containers);
    // An API server that has just started refuses requests until it has read the roles.
    on_masters(&tutorial, "wait-for-health.sh");
    let traces = tutorial
        .on("master2", "ls -d /etc/kubernetes/*quorate* /run/quorate /var/lib/quorate* 2> /dev/null; kubectl get ns");
    assert!(
        traces.contains("kube-system") && !traces.contains("quorate"),
        "{traces}"
    );
}

fn a_wrong_balancer_wrong_credentials_and_a_stopped_machine_are_noticed(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let file = attach(&tutorial, &bench);

    // A balancer that knows only two of three masters is noticed.
    tutorial.on(
        "balancer",
        "sed -i /k8s-master-2/d /etc/haproxy/haproxy.cfg && systemctl restart haproxy",
    );
    let run = bench
        .run_on(&fixture("portable-balanced.yaml"), &file)
        .finish();
    run.assert(Verdict::Failed)
        .assert_reason(&["master3 has served no request through the load balancer"]);

    // So are credentials that the API rejects, and a machine that is off.
    let anonymous = tutorial.on(
        "master1",
        "sed -e s/client-certificate-data:.*/token:\\ x/ -e /client-key-data/d /etc/kubernetes/admin.conf",
    );
    std::fs::write(tutorial.path().join("anonymous.conf"), anonymous).unwrap();
    let described = std::fs::read_to_string(&file).unwrap();
    std::fs::write(
        &file,
        described.replace("\nnetwork:", "\nkubeconfig: anonymous.conf\nnetwork:"),
    )
    .unwrap();
    let run = bench
        .run_on(&fixture("portable-balanced.yaml"), &file)
        .finish();
    run.assert(Verdict::Error)
        .assert_reason(&["the kubeconfig has no client certificate"]);
    host::output("docker", &["kill", &tutorial.ids()[3]]);
    let run = bench
        .run_on(&fixture("portable-balanced.yaml"), &file)
        .finish();
    run.assert(Verdict::Error)
        .assert_reason(&["master3 is stopped", "start it"]);
}

/// An agent with the key of the tutorial's machines, as a user may have one.
struct Agent {
    process: duct::Handle,
    socket: PathBuf,
}

impl Agent {
    fn of(tutorial: &Tutorial) -> Self {
        let socket = tutorial.path().join("agent");
        let process = cmd!("ssh-agent", "-D", "-a", &socket)
            .stdout_null()
            .unchecked()
            .start()
            .unwrap();
        let agent = Self { process, socket };
        let config = tutorial.vagrant(&["ssh-config", "master1"]);
        let key = config
            .lines()
            .find_map(|line| line.trim().strip_prefix("IdentityFile "))
            .unwrap()
            .trim_matches('"');
        while !agent.socket.exists() {
            std::thread::sleep(Duration::from_millis(20));
        }
        let add = cmd!("ssh-add", key).env("SSH_AUTH_SOCK", &agent.socket);
        let added = host::capture(&add).unwrap();
        assert!(added.status.success(), "{}", text(&added));
        agent
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// A PATH on which `ssh` reads the known hosts from the tutorial's directory. It ignores HOME, and
/// a later `-F` wins.
fn path_with_own_known_hosts(tutorial: &Tutorial) -> String {
    let directory = tutorial.path().display();
    std::fs::write(
        tutorial.path().join("ssh_config"),
        format!("UserKnownHostsFile {directory}/known_hosts\n"),
    )
    .unwrap();
    let ssh = tutorial.path().join("ssh");
    std::fs::write(
        &ssh,
        format!("#!/bin/sh\nexec /usr/bin/ssh -F {directory}/ssh_config \"$@\"\n"),
    )
    .unwrap();
    std::fs::set_permissions(&ssh, Permissions::from_mode(0o755)).unwrap();
    format!("{directory}:{}", std::env::var("PATH").unwrap())
}

/// The cluster file for the same machines, but Quorate knows nothing of Vagrant: the user logs
/// in by ssh, and switches the machines.
fn attach_by_ssh(tutorial: &Tutorial, bench: &Bench) -> PathBuf {
    let file = tutorial.path().join("by-ssh.yaml");
    let ips = [200, 10, 20, 30].map(|last| format!("vagrant@{}.{last}", tutorial.env[1].1));
    let attach = || {
        bench.quorate(&[
            "attach",
            "--ssh",
            &ips.join(","),
            "--output",
            file.to_str().unwrap(),
        ])
    };
    let unknown = text(&attach());
    assert!(
        unknown.contains("its host key is unknown or has changed"),
        "{unknown}"
    );
    let addresses = ips
        .each_ref()
        .map(|destination| destination.trim_start_matches("vagrant@"));
    std::fs::write(
        tutorial.path().join("known_hosts"),
        host::output("ssh-keyscan", &addresses),
    )
    .unwrap();
    let attached = attach();
    assert!(attached.status.success(), "{}", text(&attached));
    let mut found = std::fs::read_to_string(&file)
        .unwrap()
        .replace("allow-disruption: false", "allow-disruption: true");
    for container in tutorial.containers() {
        let (id, _) = container.split_once(' ').unwrap();
        let name = host::output(
            "docker",
            &["inspect", "--format", "{{.Config.Hostname}}", id],
        );
        let power = format!(
            "power: {{ off: docker kill {id}, on: docker start {id}, state: 'docker inspect --format {{{{.State.Status}}}} {id}' }}"
        );
        let line = found
            .lines()
            .find(|line| line.starts_with(&format!("  {}: {{", name.trim())))
            .unwrap()
            .to_owned();
        found = found.replace(&line, &line.replace(" }", &format!(", {power} }}")));
    }
    // Clients need no balancer if they know all masters.
    let api = found
        .lines()
        .find(|line| line.starts_with("api: "))
        .unwrap()
        .to_owned();
    std::fs::write(&file, found.replace(&api, "api: masters")).unwrap();
    file
}

fn machines_without_vagrant_are_reached_by_ssh_and_switched_by_commands(bench: Bench) {
    let tutorial = Tutorial::up();
    let agent = Agent::of(&tutorial);
    let bench = bench
        .env("SSH_AUTH_SOCK", &agent.socket)
        .env("PATH", path_with_own_known_hosts(&tutorial));
    let by_ssh = attach_by_ssh(&tutorial, &bench);
    bench
        .run_on(&fixture("portable-kill.yaml"), &by_ssh)
        .finish()
        .assert(Verdict::Passed)
        .assert_clean(&bench);

    // Without these commands, machines restart themselves. These containers come back like real
    // machines.
    let only_ssh = std::fs::read_to_string(&by_ssh).unwrap();
    let only_ssh: Vec<&str> = only_ssh
        .lines()
        .map(|line| line.split(", power:").next().unwrap())
        .collect();
    let only_ssh = only_ssh.iter().map(|line| {
        if line.contains("ssh:") {
            format!("{line} }}")
        } else {
            line.to_string()
        }
    });
    let file = tutorial.path().join("only-ssh.yaml");
    std::fs::write(&file, only_ssh.collect::<Vec<_>>().join("\n")).unwrap();
    let refused = bench.run_on(&fixture("portable-kill.yaml"), &file).finish();
    refused
        .assert(Verdict::Error)
        .assert_reason(&["cannot power machines off and on without `power` commands"]);
    let always = ["update", "--restart", "always"].map(str::to_owned);
    host::output(
        "docker",
        &always
            .iter()
            .chain(&tutorial.ids())
            .map(String::as_str)
            .collect::<Vec<_>>(),
    );
    bench
        .run_on(&fixture("portable-restart.yaml"), &file)
        .finish()
        .assert(Verdict::Passed)
        .assert_clean(&bench);

    // A cluster that is unhealthy before the first fault is left alone.
    tutorial.on(
        "master1",
        "E=\"etcdctl --cacert /etc/kubernetes/pki/etcd/ca.crt --cert /etc/kubernetes/pki/etcd/server.crt \
     --key /etc/kubernetes/pki/etcd/server.key\"; $E member remove $($E member list | sed -n s/,.*master3.*//p)",
    );
    let run = bench
        .run_on(&fixture("portable-kill.yaml"), &by_ssh)
        .finish();
    run.assert(Verdict::Error)
        .assert_reason(&["etcd", "2 members"]);
}

/// Writes the cluster file, and allows Quorate to break the cluster.
fn attach(tutorial: &Tutorial, bench: &Bench) -> PathBuf {
    let file = tutorial.path().join("cluster.yaml");
    let directory = tutorial.path().to_str().unwrap();
    let cluster = file.to_str().unwrap();
    let attached = bench.quorate(&["attach", directory, "--output", cluster]);
    assert!(attached.status.success(), "{}", text(&attached));
    let found = std::fs::read_to_string(&file).unwrap();
    std::fs::write(
        &file,
        found.replace("allow-disruption: false", "allow-disruption: true"),
    )
    .unwrap();
    file
}

/// A cluster in which etcd keeps its data elsewhere and has a quota, and the masters have
/// neither curl nor jq.
fn an_unusual_cluster_is_as_it_was_after_every_fault(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    on_masters(&tutorial, "unusual-master.sh");
    let file = attach(&tutorial, &bench);
    let before = on_masters(&tutorial, "master-state.sh");
    let assert_unchanged = || assert_eq!(on_masters(&tutorial, "master-state.sh"), before);

    // What cannot be reverted there is not injected.
    let full = bench
        .run_on(&workspace().join("scenarios/full-disk.yaml"), &file)
        .finish();
    full.assert(Verdict::Error)
        .assert_reason(&["/data/etcd is not a separate file system"]);
    assert_unchanged();

    bench
        .run_on(&fixture("portable-etcd.yaml"), &file)
        .finish()
        .assert(Verdict::Passed)
        .assert_clean(&bench);
    assert_unchanged();

    // The second procedure of this scenario repairs nothing.
    let repair = bench
        .run_on(&fixture("portable-repair.yaml"), &file)
        .finish();
    repair
        .assert(Verdict::Failed)
        .assert_reason(&["step 5", "not repaired: `stop-service kubelet on master3`"]);
    assert_unchanged();

    // Somebody repairs one of two faults of a killed run. `quorate clean` finds the other, and
    // keeps its hands off a cluster in use.
    let partitioned =
        |what: &EventKind| matches!(what, EventKind::Fault { machine, .. } if machine == "master2");
    let mut killed = bench.run_on(&fixture("portable-partition.yaml"), &file);
    killed.wait_for_event("master2 is cut off", partitioned);
    killed.signal(Signal::KILL);
    killed.finish();
    tutorial.on(
        "master1",
        "sed --in-place=.before s/run.*/another/ /var/lib/quorate.lock",
    );
    let refused = bench.quorate(&["clean"]);
    assert!(
        text(&refused).contains("another run is using the cluster"),
        "{}",
        text(&refused)
    );
    tutorial.on(
        "master1",
        "mv /var/lib/quorate.lock.before /var/lib/quorate.lock",
    );
    tutorial.on("master3", "systemctl start kubelet");
    let cleaned = text(&bench.quorate(&["clean"]));
    assert!(cleaned.contains("reverted `partition master2"), "{cleaned}");
    assert!(
        cleaned.contains("nothing to do for `stop-service kubelet on master3`"),
        "{cleaned}"
    );
    assert_unchanged();
}

fn clean_reverts_a_fault_of_the_user_and_a_drain_without_the_files_of_the_scenario(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let file = attach(&tutorial, &bench);
    let before = on_masters(&tutorial, "master-state.sh");
    let copy = tempfile::tempdir().unwrap();
    for name in ["portable.yaml", "large-packets.sh"] {
        std::fs::copy(fixture("faults").join(name), copy.path().join(name)).unwrap();
    }
    let mut killed = bench.run_on(&copy.path().join("portable.yaml"), &file);
    killed.wait_for_event(
        "master2 drops large packets",
        |what| matches!(what, EventKind::Fault { machine, .. } if machine == "master2"),
    );
    killed.signal(Signal::KILL);
    killed.finish();
    drop(copy);
    let cleaned = text(&bench.quorate(&["clean"]));
    for fault in ["fault black-hole on master2", "drain master3"] {
        assert!(
            cleaned.contains(&format!("reverted `{fault}`")),
            "{cleaned}"
        );
    }
    assert_eq!(on_masters(&tutorial, "master-state.sh"), before);
    let nodes = tutorial.on("master1", "kubectl get nodes");
    assert!(!nodes.contains("SchedulingDisabled"), "{nodes}");
}

/// Nobody is left who could revert them.
fn faults_end_by_themselves_if_this_host_loses_its_network(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let file = attach(&tutorial, &bench);
    let before = on_masters(&tutorial, "master-state.sh");
    let mut run = bench.run_on(&fixture("portable-partition.yaml"), &file);
    let partitioned =
        |what: &EventKind| matches!(what, EventKind::Fault { machine, .. } if machine == "master2");
    run.wait_for_event("master2 is cut off", partitioned);
    let unplugged = Unplugged::from(&tutorial);
    std::thread::sleep(LEASE + Duration::from_secs(20));
    // Only Quorate removes its namespace, its lock, which has expired, and the directory that
    // knows what to revert.
    let left = [
        "namespace/quorate-writes\n",
        "/run/quorate\n",
        "/var/lib/quorate.lock\n",
    ];
    let without = |state: String| {
        left.iter()
            .fold(state, |state, line| state.replace(line, ""))
    };
    let states = on_masters(&tutorial, "master-state.sh");
    assert_eq!(states.into_iter().map(without).collect::<Vec<_>>(), before);
    drop(unplugged);
    run.signal(Signal::INT);
    run.finish();
    assert!(bench.ls().starts_with("nothing"), "{}", bench.ls());
    assert_eq!(on_masters(&tutorial, "master-state.sh"), before);
}

/// No packet from this host reaches the machines until this is dropped.
struct Unplugged(Vec<String>);

impl Unplugged {
    fn from(tutorial: &Tutorial) -> Self {
        let addresses = "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{end}}";
        let of = |id: &String| host::output("docker", &["inspect", "--format", addresses, id]);
        let all = tutorial.ids().iter().map(of).collect::<String>();
        let unplugged = Self(all.split_whitespace().map(str::to_owned).collect());
        unplugged.rules("--insert");
        unplugged
    }

    fn rules(&self, change: &str) {
        for address in &self.0 {
            let rule = [
                "iptables", "-w", change, "OUTPUT", "-d", address, "-j", "DROP",
            ];
            host::as_root(&rule).run().unwrap();
        }
    }
}

impl Drop for Unplugged {
    fn drop(&mut self) {
        self.rules("--delete");
    }
}

/// A fault for each way to revert one. None of the second kind takes an etcd member away, so
/// that the quorum survives.
const FAULTS: [[&str; 2]; 13] = [
    [
        "partition: { on: one-master, from: others }",
        "stop-service: { service: kubelet, on: one-master }",
    ],
    [
        "stop-service: { service: etcd, on: one-master }",
        "slow: { on: one-master, rate: 10mbit }",
    ],
    [
        "wipe: one-master",
        "block: { on: one-master, ports: [10250] }",
    ],
    [
        "kill: one-master",
        "stop-service: { service: kubelet, on: one-master }",
    ],
    [
        "fill-etcd: one-master",
        "stop-service: { service: kube-scheduler, on: one-master }",
    ],
    [
        "block: { on: one-master, ports: [2380] }",
        "slow: { on: one-master, rate: 10mbit }",
    ],
    [
        "stop-service: { service: containerd, on: one-master }",
        "block: { on: one-master, ports: [10250] }",
    ],
    [
        "pause: one-master",
        "stop-service: { service: kube-controller-manager, on: one-master }",
    ],
    [
        "stop-service: { service: kube-apiserver, on: one-master }",
        "slow: { on: one-master, rate: 10mbit }",
    ],
    [
        "isolate: one-master",
        "stop-service: { service: kubelet, on: one-master }",
    ],
    [
        "slow-disk: { on: one-master, rate: 1MiB }",
        "block: { on: one-master, ports: [10250] }",
    ],
    [
        "stop: one-master",
        "stop-service: { service: kube-scheduler, on: one-master }",
    ],
    [
        "expire: { on: one-master, certificate: apiserver }",
        "stop-service: { on: one-master, service: kubelet }",
    ],
];

/// Kills runs at random moments. Then somebody reboots or repairs a master, or does nothing,
/// before `quorate clean`.
fn a_cluster_is_as_it_was_after_a_run_was_killed_at_any_moment(bench: Bench) {
    let runs = std::env::var("QUORATE_KILLED_RUNS").map_or(4, |runs| runs.parse().unwrap());
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let file = attach(&tutorial, &bench);
    on_masters(&tutorial, "wait-for-health.sh");
    let before = on_masters(&tutorial, "master-state.sh");
    let start = rand::random_range(0..FAULTS.len());
    for run in start..start + runs {
        let random = rand::random_range(0..15_000);
        let [first, second] = FAULTS[run % FAULTS.len()];
        let scenario = tutorial.path().join("killed.yaml");
        let steps = format!("- {first}\n- {second}\n- hold: 10m\n");
        std::fs::write(
            &scenario,
            format!("name: killed\ntopology: stacked-3\nsteps:\n{steps}"),
        )
        .unwrap();
        let mut killed = bench.run_on(&scenario, &file);
        killed.wait_for_start(first.split(':').next().unwrap());
        std::thread::sleep(Duration::from_millis(random));
        killed.signal(Signal::KILL);
        killed.finish();
        let master = &tutorial.ids()[1 + run % 3];
        let repair = "systemctl start containerd kubelet; nft flush ruleset netdev";
        let meddling: &[&str] = match run % 4 {
            1 => &["restart", "--time", "0", master],
            3 => &["exec", master, "sh", "-c", repair],
            _ => &["version"],
        };
        // This may fail, for example because the master is off.
        let _ = host::capture(&cmd("docker", meddling));
        let cleaned = bench.quorate(&["clean"]);
        let story = format!(
            "run {run}, killed {random} ms after `{first}`, then {meddling:?}:\n{}",
            text(&cleaned)
        );
        assert!(cleaned.status.success(), "{story}");
        on_masters(&tutorial, "wait-for-health.sh");
        assert_eq!(on_masters(&tutorial, "master-state.sh"), before, "{story}");
        println!("{story}");
    }
    assert!(bench.ls().starts_with("nothing"), "{}", bench.ls());
}

fn rust_tests_leave_the_cluster_as_it_was_however_they_end(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let file = attach(&tutorial, &bench);
    let bench = bench
        .starting(env!("CARGO_BIN_EXE_rust-test"))
        .env("QUORATE_CLUSTER", file);
    on_masters(&tutorial, "wait-for-health.sh");
    let before = on_masters(&tutorial, "master-state.sh");

    bench
        .run(Path::new("panics"), &[])
        .assert(Verdict::Failed)
        .assert_reason(&["no widget"]);
    assert_eq!(on_masters(&tutorial, "master-state.sh"), before);

    let mut killed = bench.start(Path::new("hangs"), &[]);
    killed.wait_for_start("hang");
    killed.signal(Signal::KILL);
    killed.finish();
    assert_ne!(on_masters(&tutorial, "master-state.sh"), before);
    bench
        .run(Path::new("passes"), &[])
        .assert(Verdict::Passed)
        .assert_clean(&bench);
    assert_eq!(on_masters(&tutorial, "master-state.sh"), before);
}

fn the_workload_of_a_scenario_is_removed_and_takes_nothing_over(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let file = attach(&tutorial, &bench);
    let scenario = fixture("portable-workload.yaml");
    let objects = || tutorial.on("master1", "kubectl get -A -o name ns,crd,deploy");
    on_masters(&tutorial, "wait-for-health.sh");
    let before = objects();
    bench
        .run_on(&scenario, &file)
        .finish()
        .assert(Verdict::Passed)
        .assert_clean(&bench);
    assert_eq!(objects(), before);

    let mut killed = bench.run_on(&scenario, &file);
    killed.wait_for_start("hold for");
    killed.signal(Signal::KILL);
    killed.finish();
    assert!(objects().contains("deployment.apps/shop"));
    let cleaned = bench.quorate(&["clean"]);
    assert!(cleaned.status.success(), "{}", text(&cleaned));
    assert_eq!(objects(), before);

    tutorial.on(
        "master1",
        "kubectl create ns staging && kubectl create -n staging deploy shop --image theirs --replicas 0",
    );
    let before = objects();
    bench
        .run_on(&scenario, &file)
        .finish()
        .assert(Verdict::Error)
        .assert_reason(&["would take over the Deployment `staging/shop`"]);
    assert_eq!(objects(), before);
}

fn clean_spares_the_work_of_a_colleague_and_does_not_wait_for_a_sick_machine(bench: Bench) {
    let tutorial = Tutorial::up();
    let agent = Agent::of(&tutorial);
    let bench = bench
        .env("SSH_AUTH_SOCK", &agent.socket)
        .env("PATH", path_with_own_known_hosts(&tutorial));
    let file = attach_by_ssh(&tutorial, &bench);
    let described = std::fs::read_to_string(&file).unwrap();
    let scenario = fixture("company/scenario.yaml");
    let ids = tutorial.ids();

    let failing = described.replace("docker inspect", "./bmc Planted-power");
    std::fs::write(&file, failing).unwrap();
    let run = bench.run_on(&scenario, &file).finish();
    run.assert(Verdict::Error).assert_reason(&["power.state"]);
    std::fs::write(&file, &described).unwrap();

    let plan = text(&bench.quorate(&[
        "plan",
        scenario.to_str().unwrap(),
        "--cluster",
        file.to_str().unwrap(),
    ]));
    assert!(plan.contains("the Gadget `trial/ours`"), "{plan}");

    // A hook that only renders against a cluster takes nothing over.
    tutorial.on(
        "master1",
        "echo Planted-cni > /etc/cni/net.d/calico-kubeconfig && kubectl create configmap settings",
    );
    let run = bench.run_on(&scenario, &file).finish();
    run.assert(Verdict::Error)
        .assert_reason(&["would take over the ConfigMap `settings`"]);
    tutorial.on("master1", "kubectl delete configmap settings");

    let mut killed = bench.run_on(&scenario, &file);
    killed.wait_for_start("hold for");
    killed.signal(Signal::KILL);
    killed.finish();
    let apply = cmd!("docker", "exec", "-i", &ids[1], "kubectl", "apply", "-f-")
        .stdin_path(fixture("company/colleague.yaml"));
    assert!((0..5).any(|_| apply.run().is_ok()));
    host::output(
        "docker",
        &[
            "exec",
            &ids[2],
            "sh",
            "-c",
            "systemctl stop ssh; pkill sshd; true",
        ],
    );
    std::fs::write(&file, described.replace("docker start", "false")).unwrap();

    let cleaned = text(&bench.quorate(&["clean"]));
    for line in [
        "reverted `kill master3`",
        "`trial` because the PersistentVolumeClaim `trial/theirs`",
        "because the Gadget `theirs`",
        "master2 is unreachable",
    ] {
        assert!(cleaned.contains(line), "{line} is missing in\n{cleaned}");
    }
    on_masters(&tutorial, "wait-for-health.sh");
    let left = tutorial.on(
        "master1",
        "kubectl get -A -o name pvc,gadget,configmap,secret,daemonset",
    );
    assert_eq!(left.matches("/theirs").count(), 2, "{left}");
    assert!(
        ["/ours", "/settings", "/quorate-observer"]
            .iter()
            .all(|it| !left.contains(it)),
        "{left}"
    );
    bench
        .runs()
        .iter()
        .for_each(|run| canary::assert_not_below(run));
}

fn services_are_found_where_other_distributions_have_them(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    for (script, distribution) in [("like-rke2.sh", "rke2"), ("like-kubespray.sh", "kubespray")] {
        on_masters(&tutorial, script);
        let file = tutorial.path().join(format!("{distribution}.yaml"));
        let attached = bench.quorate(&[
            "attach",
            tutorial.path().to_str().unwrap(),
            "--output",
            file.to_str().unwrap(),
        ]);
        assert!(attached.status.success(), "{}", text(&attached));
        let found = std::fs::read_to_string(&file).unwrap();
        // Nothing but its own services tells RKE2 from kubeadm, and these do not run here.
        let found = found.replace("distribution: kubeadm", "distribution: rke2");
        assert!(
            found.contains(&format!("distribution: {distribution}\n")),
            "{found}"
        );
        std::fs::write(
            &file,
            found.replace("allow-disruption: false", "allow-disruption: true"),
        )
        .unwrap();
        bench
            .run_on(&fixture("portable-services.yaml"), &file)
            .finish()
            .assert(Verdict::Passed);
    }
}
