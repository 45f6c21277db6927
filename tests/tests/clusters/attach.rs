//! Tests against an existing cluster: the one in `examples/tutorial`, which is built without
//! Quorate.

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
    Ci, OneMaster: existing_cluster_requires_allow_disruption_and_clean_reverts_killed_run;
    Existing, Readyz: lost_write_stops_the_rounds_on_an_existing_cluster;
    Existing, DedicatedLarge: tutorial_cluster_is_restored_after_passed_killed_and_interrupted_runs;
    Existing, DedicatedLarge: run_detects_incomplete_balancer_bad_credentials_and_stopped_machine;
    Existing, DedicatedLarge: ssh_logins_and_power_commands_work_without_vagrant;
    Existing, DedicatedLarge: nonstandard_cluster_is_restored_after_each_fault;
    Existing, DedicatedLarge: clean_reverts_custom_fault_and_drain_without_scenario_files;
    Existing, DedicatedLarge, Root: faults_expire_when_host_loses_network;
    Existing, DedicatedLarge: clean_restores_cluster_after_run_is_killed_at_random;
    Existing, DedicatedLarge: rust_tests_restore_cluster_after_panic_and_sigkill;
    Existing, DedicatedLarge: workload_is_removed_and_never_adopts_existing_objects;
    Existing, DedicatedLarge, Helm: clean_keeps_foreign_objects_and_skips_unreachable_machine;
    Existing, DedicatedLarge: service_faults_support_rke2_and_kubespray_layouts;
}

/// The example cluster, running from a temporary copy of its directory.
struct Tutorial {
    _cleanup: Cleanup,
    directory: TempDir,
    env: [(&'static str, String); 2],
    _reservation: Reservation,
}

impl Tutorial {
    /// Starts the cluster with `vagrant up`, as a user would, and adds an egress firewall.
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
        let firewall = std::fs::read(fixture("firewall-tutorial.sh")).unwrap();
        for script in ["provision/common.sh", "provision/balancer.sh"] {
            let script = File::options()
                .append(true)
                .open(directory.path().join(script));
            script.unwrap().write_all(&firewall).unwrap();
        }
        let env = [("IMAGE", image), ("NETWORK", prefix)];
        let tutorial = Self {
            _cleanup: Cleanup::new(directory.path(), network),
            directory,
            env,
            _reservation: reservation,
        };
        // Vagrant inspects every container on the host, and fails if another test removes one at
        // the same time, so retry.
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

    /// Sets the environment variables that Vagrant needs to find this cluster.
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

    /// Runs Vagrant and returns its output, as an `Err` if it failed.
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

    /// Returns a machine's container ID, if Vagrant has created the container.
    fn id(&self, machine: &str) -> Option<String> {
        let file = format!(".vagrant/machines/{machine}/docker/id");
        std::fs::read_to_string(self.path().join(file)).ok()
    }

    /// Returns the container IDs: first the load balancer's, then the masters'.
    fn ids(&self) -> Vec<String> {
        let machines = ["balancer", "master1", "master2", "master3"];
        machines
            .into_iter()
            .filter_map(|machine| self.id(machine))
            .collect()
    }

    /// Returns each container's ID and whether it is running.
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

/// Removes the example cluster on drop, or if the test process is killed.
struct Cleanup {
    /// `remove-tutorial.sh`, which waits until `alive` is closed.
    script: duct::Handle,
    alive: Option<PipeWriter>,
    /// kubelet changes the host's kernel settings, and Quorate restores them once the last run's
    /// network is removed. This placeholder run keeps an empty network for the test's duration.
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

/// Runs a script from `tests/fixtures` on each master in turn, and returns the outputs.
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

/// Attaches to a shared cluster, because the example cluster takes minutes to build.
fn existing_cluster_requires_allow_disruption_and_clean_reverts_killed_run(bench: Bench) {
    let vagrant = bench.persistent_cluster().unwrap().join("vagrant");
    let file = bench.directory().join("cluster.yaml");
    let [from, to] = [&vagrant, &file].map(|path| path.to_str().unwrap());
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

fn tutorial_cluster_is_restored_after_passed_killed_and_interrupted_runs(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let containers = tutorial.containers();
    let file = tutorial.path().join("cluster.yaml");
    let directory = tutorial.path().to_str().unwrap();
    let cluster = file.to_str().unwrap();

    // `attach` must not run an exec plugin planted in a master's admin.conf.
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

    // Runs are refused until the cluster file allows disruption.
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
    // While the first run is alive, a second run is locked out, even with its own cluster file.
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
    assert!(
        bench.ls().starts_with("no run has machines"),
        "{}",
        bench.ls()
    );

    // An interrupted run cleans up without removing the machines.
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

    // The original containers are still running, with no trace of Quorate.
    assert_eq!(tutorial.containers(), containers);
    // A freshly started API server denies requests until it has loaded the RBAC roles.
    on_masters(&tutorial, "wait-for-health.sh");
    let traces = tutorial
        .on("master2", "ls -d /etc/kubernetes/*quorate* /run/quorate /var/lib/quorate* 2> /dev/null; kubectl get ns");
    assert!(
        traces.contains("kube-system") && !traces.contains("quorate"),
        "{traces}"
    );
}

fn run_detects_incomplete_balancer_bad_credentials_and_stopped_machine(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let file = attach(&tutorial, &bench);

    // A load balancer that lists only two of the three masters fails the run.
    tutorial.on(
        "balancer",
        "sed -i /k8s-master-2/d /etc/haproxy/haproxy.cfg && systemctl restart haproxy",
    );
    let run = bench
        .run_on(&fixture("portable-balanced.yaml"), &file)
        .finish();
    run.assert(Verdict::Failed)
        .assert_reason(&["master3 has served no request through the load balancer"]);

    // Unusable credentials and a stopped machine are errors.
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
        .assert_reason(&["the API rejects this kubeconfig"]);
    std::fs::write(&file, described).unwrap();
    host::output("docker", &["kill", &tutorial.ids()[3]]);
    let run = bench
        .run_on(&fixture("portable-balanced.yaml"), &file)
        .finish();
    run.assert(Verdict::Error)
        .assert_reason(&["master3 is stopped", "start the machine"]);
}

/// An SSH agent that holds the key for the example cluster's machines.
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

/// Returns a `PATH` whose `ssh` wrapper uses a `known_hosts` file in the cluster's directory. A
/// wrapper is needed because ssh ignores `HOME`. A later `-F` still overrides the wrapper's.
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

/// Writes a cluster file that uses SSH logins and `power` commands instead of Vagrant.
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
        host::output("ssh-keyscan", &[&["-T", "60"], &addresses[..]].concat()),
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
    // Bypass the load balancer, and connect to the masters directly.
    let api = found
        .lines()
        .find(|line| line.starts_with("api: "))
        .unwrap()
        .to_owned();
    std::fs::write(&file, found.replace(&api, "api: masters")).unwrap();
    file
}

fn ssh_logins_and_power_commands_work_without_vagrant(bench: Bench) {
    let tutorial = Tutorial::up();
    let agent = Agent::of(&tutorial);
    let bench = bench
        .env("SSH_AUTH_SOCK", &agent.socket)
        .env("PATH", path_with_own_known_hosts(&tutorial));
    let by_ssh = attach_by_ssh(&tutorial, &bench);
    for scenario in ["portable-kill.yaml", "separated-master.yaml"] {
        let run = bench.run_on(&fixture(scenario), &by_ssh).finish();
        run.assert(Verdict::Passed).assert_clean(&bench);
        let is_blamed = run.output.contains("does not close connections");
        assert!(!is_blamed, "{}", run.details());
    }

    // Without `power` commands, only faults after which a machine reboots by itself are possible. A
    // Docker restart policy makes the containers reboot like real machines.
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

    // No fault is injected into a cluster that is already unhealthy.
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

/// Writes a cluster file with `allow-disruption: true`.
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

/// Here etcd has a custom data directory and quota, and the masters lack curl and jq.
fn nonstandard_cluster_is_restored_after_each_fault(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    on_masters(&tutorial, "unusual-master.sh");
    let file = attach(&tutorial, &bench);
    let before = on_masters(&tutorial, "master-state.sh");
    let assert_unchanged = || assert_eq!(on_masters(&tutorial, "master-state.sh"), before);

    // A fault that could not be reverted on this cluster is refused.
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

    // The scenario's second `run` step claims to repair a fault, but does nothing.
    let repair = bench
        .run_on(&fixture("portable-repair.yaml"), &file)
        .finish();
    repair
        .assert(Verdict::Failed)
        .assert_reason(&["not repaired: `stop-service kubelet on master3`"]);
    assert_unchanged();

    // After a killed run, one of its two faults is repaired manually. `quorate clean` reverts the
    // other one, but only if no other run holds the cluster's lock.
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

fn clean_reverts_custom_fault_and_drain_without_scenario_files(bench: Bench) {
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

/// Quorate can no longer reach the machines, so they must revert the faults themselves.
fn faults_expire_when_host_loses_network(bench: Bench) {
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
    // The machines do not remove Quorate's namespace, its expired lock or its revert records.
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
    assert!(
        bench.ls().starts_with("no run has machines"),
        "{}",
        bench.ls()
    );
    assert_eq!(on_masters(&tutorial, "master-state.sh"), before);
}

/// Drops all packets from this host to the machines for as long as the value lives.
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

/// Fault pairs that cover every revert mechanism. The second fault of a pair never affects etcd, so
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

/// Kills runs at random times. Before `quorate clean` runs, a master may be rebooted or repaired
/// manually. `QUORATE_KILLED_RUNS` sets the number of runs.
fn clean_restores_cluster_after_run_is_killed_at_random(bench: Bench) {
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
        let tampering: &[&str] = match run % 4 {
            1 => &["restart", "--time", "0", master],
            3 => &["exec", master, "sh", "-c", repair],
            _ => &["version"],
        };
        // This may fail, for example because the master is off.
        let _ = host::capture(&cmd("docker", tampering));
        let cleaned = bench.quorate(&["clean"]);
        let context = format!(
            "run {run}, killed {random} ms after `{first}`, then {tampering:?}:\n{}",
            text(&cleaned)
        );
        assert!(cleaned.status.success(), "{context}");
        on_masters(&tutorial, "wait-for-health.sh");
        assert_eq!(
            on_masters(&tutorial, "master-state.sh"),
            before,
            "{context}"
        );
        println!("{context}");
    }
    assert!(
        bench.ls().starts_with("no run has machines"),
        "{}",
        bench.ls()
    );
}

fn rust_tests_restore_cluster_after_panic_and_sigkill(bench: Bench) {
    let tutorial = Tutorial::up();
    let bench = tutorial.configure(bench);
    let file = attach(&tutorial, &bench);
    let bench = bench
        .with_runner(env!("CARGO_BIN_EXE_rust-test"))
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

fn workload_is_removed_and_never_adopts_existing_objects(bench: Bench) {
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

fn clean_keeps_foreign_objects_and_skips_unreachable_machine(bench: Bench) {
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

    // A Helm hook that renders only against a live cluster must not adopt existing objects either.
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
            .all(|name| !left.contains(name)),
        "{left}"
    );
    bench
        .runs()
        .iter()
        .for_each(|run| canary::assert_not_below(run));
}

fn service_faults_support_rke2_and_kubespray_layouts(bench: Bench) {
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
        // RKE2 is detected by its systemd units, which this imitation lacks.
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

fn lost_write_stops_the_rounds_on_an_existing_cluster(bench: Bench) {
    let built = bench.persistent_cluster().unwrap();
    let vagrant = built.join("vagrant");
    let cluster = bench.directory().join("cluster.yaml");
    let [from, to] = [&vagrant, &cluster].map(|path| path.to_str().unwrap());
    bench.succeed(&["attach", from, "--output", to]);
    let found = std::fs::read_to_string(&cluster).unwrap();
    let allowed = found.replace("allow-disruption: false", "allow-disruption: true");
    std::fs::write(&cluster, allowed).unwrap();
    let scenario = fixture("rounds.yaml");

    let healthy = bench.run_on(&scenario, &cluster).finish();
    assert_eq!(healthy.assert(Verdict::Passed).summary().faults.len(), 3);

    let mut run = bench.run_on(&scenario, &cluster);
    run.wait_for_start("hold for");
    let master = format!("{}-master1", quorate_scenarios::label(&built));
    let script = std::fs::read_to_string(fixture("lose-a-write.sh")).unwrap();
    let key = "/registry/configmaps/quorate-writes/w-1";
    let arguments = ["exec", &master, "bash", "-c", &script, "bash", key];
    assert_eq!(host::output("docker", &arguments).trim(), "1");
    let run = run.finish();
    run.assert(Verdict::Failed).assert_reason(&["1 lost of "]);
    assert_eq!(run.summary().faults.len(), 1, "{}", run.details());
}
