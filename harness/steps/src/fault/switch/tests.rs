use std::cell::Cell;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use quorate_model::Machine;
use quorate_model::record::Recorder;
use quorate_remote::access::Access;
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::fleet::Fleet;
use quorate_remote::power::{Link, Power, PowerCutBarrier};
use quorate_remote::ssh::{HostKeys, Ssh};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::fault::active::FaultTracker;
use crate::fault::testing::action;
use crate::fault::{FaultContext, RevertedFaults};

const CLUSTER: &str = "
name: theirs
allow-disruption: true
api: masters
context: staging
power: { off: 'false', on: 'false', state: 'false' }
machines:
  m1: { role: master, ip: 192.0.2.1 }
  m2: { role: master, ip: 192.0.2.2 }
  m3: { role: master, ip: 192.0.2.3 }
";
const MACHINES: [&str; 3] = ["m1", "m2", "m3"];

/// What the `state` command prints.
#[derive(Debug, Clone, Copy, Default)]
enum Report {
    #[default]
    Truth,
    AlwaysOn,
    /// The last command for that machine.
    Echo,
}

/// The machines, and what is wrong with the switch of m1.
#[derive(Debug, Clone, Default)]
struct Wiring {
    /// The machines on which the commands act instead of m1.
    miswired: Option<&'static [&'static str]>,
    report: Report,
    /// `off` cuts the power, and then fails as if it had timed out.
    hangs: bool,
    /// `on` succeeds without doing anything.
    is_stuck: bool,
    /// No connection from the host reaches any machine.
    has_firewall: bool,
    off: BTreeSet<String>,
    told_off: BTreeSet<String>,
}

impl Wiring {
    fn targets(&self, machine: &MachineName) -> Vec<String> {
        match self.miswired.filter(|_| machine == "m1") {
            Some(others) => Vec::from_iter(others.iter().map(ToString::to_string)),
            None => vec![machine.to_string()],
        }
    }
}

#[derive(Debug, Clone)]
struct Rack(Arc<Mutex<Wiring>>);

type Outcome<T = ()> = std::result::Result<T, MachineError>;

impl Rack {
    fn wiring(&self) -> MutexGuard<'_, Wiring> {
        self.0.lock().unwrap()
    }
}

#[async_trait]
impl Power for Rack {
    async fn why_unsupported(&self, _: &[MachineName], _: Capability) -> Option<Problem> {
        None
    }

    async fn ssh_config(&self, _: &Machine, _: &Ssh) -> Outcome<Option<(String, HostKeys)>> {
        panic!("no machine has SSH")
    }

    async fn state(&self, machine: &MachineName) -> Outcome<PowerReport> {
        let wiring = self.wiring();
        let is_off = match wiring.report {
            Report::Truth => (wiring.targets(machine).iter()).any(|it| wiring.off.contains(it)),
            Report::AlwaysOn => false,
            Report::Echo => wiring.told_off.contains(machine.as_str()),
        };
        Ok(if is_off {
            PowerReport::new(State::Stopped, "off")
        } else {
            PowerReport::new(State::Running, "on")
        })
    }

    async fn start(&self, machine: &MachineName, _: &CancellationToken) -> Outcome {
        let mut wiring = self.wiring();
        wiring.told_off.remove(machine.as_str());
        if !wiring.is_stuck {
            let targets = wiring.targets(machine);
            wiring.off.retain(|it| !targets.contains(it));
        }
        Ok(())
    }

    async fn knock(&self, machine: &Machine, _: &[u16]) -> Knock {
        let wiring = self.wiring();
        if wiring.has_firewall || wiring.off.contains(machine.name.as_str()) {
            Knock::Silent
        } else {
            Knock::Open
        }
    }

    async fn kill(&self, machine: &MachineName, _: PowerCutBarrier) -> Outcome<Option<String>> {
        let mut wiring = self.wiring();
        wiring.told_off.insert(machine.to_string());
        let targets = wiring.targets(machine);
        wiring.off.extend(targets);
        if wiring.hangs {
            return Err(MachineError("power.off of m1 timed out".to_owned()));
        }
        Ok(None)
    }

    async fn set_paused(&self, _: &MachineName, _: bool, _: &CancellationToken) -> Outcome {
        panic!("commands cannot pause")
    }

    async fn set_link(&self, _: &MachineName, _: bool) -> Outcome {
        panic!("commands cannot unplug")
    }

    async fn link(&self, _: &MachineName) -> Outcome<Link> {
        panic!("commands cannot unplug")
    }
}

/// A run on the rack. It has no kubeconfig, so its API never answers.
struct Run {
    rack: Rack,
    fleet: Fleet,
    access: Access,
    recorder: Recorder,
    cancel: CancellationToken,
    active: FaultTracker,
    _directory: tempfile::TempDir,
}

fn name(machine: &str) -> MachineName {
    machine.into()
}

impl Run {
    fn new(wiring: Wiring) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let cluster = quorate_syntax::cluster_file::load(&path.join("c.yaml"), CLUSTER).unwrap();
        let rack = Rack(Arc::new(Mutex::new(wiring)));
        let recorder = Recorder::unwritten();
        let sockets = path.to_owned();
        Self {
            fleet: Fleet::new(rack.clone(), &cluster, path, sockets, recorder.clone()),
            access: Access::new(path.to_owned(), cluster.api_port),
            rack,
            recorder,
            cancel: CancellationToken::new(),
            active: FaultTracker::default(),
            _directory: directory,
        }
    }

    fn context(&self, step: Option<usize>) -> FaultContext<'_> {
        FaultContext {
            fleet: &self.fleet,
            access: &self.access,
            recorder: &self.recorder,
            cancel: &self.cancel,
            step,
            active: &self.active,
            layout: self.fleet.cluster().layout,
            exports: BTreeMap::new(),
        }
    }

    async fn step(&self, step: &str, on: &[&str]) -> Result<()> {
        let on = Vec::from_iter(on.iter().copied().map(name));
        Box::pin(self.context(Some(0)).inject(&action(step), &on)).await
    }

    async fn clean(&self) -> RevertedFaults {
        Box::pin(self.context(None).end_all(|_, _| true)).await
    }

    /// Returns what `quorate clean` knows about this run: only its stored faults.
    fn after_crash(&self, wiring: Wiring) -> Self {
        let ledger = serde_json::to_string(&self.active.faults().0).unwrap();
        Self {
            active: FaultTracker::saved(serde_json::from_str(&ledger).unwrap(), |_| Ok(())),
            ..Self::new(wiring)
        }
    }

    fn off(&self) -> Vec<String> {
        Vec::from_iter(self.rack.wiring().off.clone())
    }

    /// Returns tools whose API shows each running machine renewing its Lease every ten seconds.
    fn tools_with_api(&self) -> FaultTools<'_> {
        let rack = self.rack.clone();
        let started = Instant::now();
        let mut renewed = BTreeMap::new();
        let api = tower::service_fn(move |_| {
            let now = started.elapsed().as_secs() / 10 * 10;
            let now = Timestamp::from_second(now.cast_signed()).unwrap();
            let running = MACHINES
                .iter()
                .filter(|it| !rack.wiring().off.contains(**it));
            renewed.extend(running.map(|machine| (machine, format!("{now:.6}"))));
            let leases = Vec::from_iter(renewed.iter().map(
                |(name, time)| json!({ "metadata": { "name": name }, "spec": { "renewTime": time } }),
            ));
            let list = json!({ "metadata": {}, "items": leases }).to_string();
            std::future::ready(Ok::<_, std::io::Error>(http::Response::new(list)))
        });
        FaultTools {
            fleet: &self.fleet,
            access: &self.access,
            cancel: &self.cancel,
            step: Some(0),
            active: &self.active,
            layout: self.fleet.cluster().layout,
            last_client: Cell::new(Some(kube::Client::new(api, "default"))),
            barrier: Cell::default(),
        }
    }
}

fn miswired(to: &'static [&'static str], report: Report) -> Wiring {
    Wiring {
        miswired: Some(to),
        report,
        ..Wiring::default()
    }
}

#[tokio::test(start_paused = true)]
async fn working_switch_kills_starts_and_crashes_machines() {
    let run = Run::new(Wiring::default());
    run.step("kill", &["m1", "m2"]).await.unwrap();
    run.step("crash", &["m3"]).await.unwrap();
    assert_eq!(run.off(), ["m1", "m2"]);
    run.step("start", &["m1"]).await.unwrap();
    assert_eq!(run.off(), ["m2"]);
    assert_eq!(run.clean().await.reverted, ["`kill m2`"]);
    assert_eq!(run.off(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn faulty_switch_is_an_error_and_cleanup_leaves_every_machine_on() {
    let hanging = Wiring {
        hangs: true,
        ..Wiring::default()
    };
    let bystander = "m2 went silent when Quorate turned m1 off";
    let lie = "m1 is still running, although its `state` command prints `off`";
    let nothing = "the `power` commands did not turn m1 off: on";
    let cases = [
        (miswired(&["m2"], Report::Truth), bystander),
        (miswired(&["m2"], Report::Echo), bystander),
        (miswired(&["m2"], Report::AlwaysOn), bystander),
        (miswired(&["m1", "m2"], Report::Truth), bystander),
        (miswired(&["stranger"], Report::Truth), lie),
        (miswired(&["stranger"], Report::AlwaysOn), nothing),
        (miswired(&[], Report::Echo), lie),
        (miswired(&[], Report::Truth), nothing),
        (
            miswired(&["m1"], Report::AlwaysOn),
            "m1 has gone silent, but its `state` command prints `on`",
        ),
        (hanging, "power.off of m1 timed out"),
    ];
    for (wiring, expected) in cases {
        for step in ["kill", "crash"] {
            let case = format!("{step} with {wiring:?}");
            let run = Run::new(wiring.clone());
            let error = run.step(step, &["m1"]).await.unwrap_err().to_string();
            assert!(error.contains(expected), "{case}: {error}");
            assert_eq!(run.clean().await.failed, [""; 0], "{case}");
            assert_eq!(run.off(), [""; 0], "{case}");
            assert_eq!(run.active.described(), [""; 0], "{case}");
        }
    }
}

/// The ledger of a killed run has the fault, whether or not its `off` command has acted.
#[tokio::test(start_paused = true)]
async fn cleanup_after_killed_run_outwaits_its_off_command() {
    for (victim, delay) in [("m1", 0), ("m1", 10), ("m2", 0)] {
        let hanging = Run::new(Wiring {
            hangs: true,
            ..Wiring::default()
        });
        hanging.step("kill", &["m1"]).await.unwrap_err();
        let run = hanging.after_crash(Wiring::default());
        let late_cut = async {
            if delay > 0 {
                sleep(Duration::from_secs(delay)).await;
            }
            run.rack.wiring().off.insert(victim.to_owned());
        };
        let ((), cleaned) = join(late_cut, run.clean()).await;
        assert_eq!(cleaned.reverted, ["`kill m1`"], "{victim} {delay}");
        assert_eq!(run.off(), [""; 0], "{victim} {delay}");
    }
}

#[tokio::test(start_paused = true)]
async fn cleanup_leaves_off_what_someone_else_switched_off() {
    let hanging = Wiring {
        hangs: true,
        ..Wiring::default()
    };
    for (wiring, is_off_before) in [
        (Wiring::default(), false),
        (miswired(&["m1", "m2"], Report::Truth), false),
        (hanging, true),
    ] {
        for has_crashed in [false, true] {
            let mut run = Run::new(wiring.clone());
            run.rack
                .wiring()
                .off
                .extend(is_off_before.then(|| "m3".to_owned()));
            _ = run.step("kill", &["m1"]).await;
            run.rack.wiring().off.insert("m3".to_owned());
            if has_crashed {
                let wiring = run.rack.wiring().clone();
                run = run.after_crash(wiring);
            }
            assert_eq!(run.clean().await.reverted, ["`kill m1`"], "{wiring:?}");
            assert_eq!(run.off(), ["m3"], "{wiring:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn machine_that_does_not_boot_stays_in_the_ledger() {
    let run = Run::new(Wiring {
        is_stuck: true,
        report: Report::Echo,
        ..Wiring::default()
    });
    run.step("kill", &["m1"]).await.unwrap();
    let error = run.step("start", &["m1"]).await.unwrap_err().to_string();
    assert!(error.contains("m1 has given no sign of life"), "{error}");
    assert_eq!(run.clean().await.failed.len(), 1);
    assert_eq!(run.active.described().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn machine_without_sign_of_life_is_not_turned_off() {
    let run = Run::new(Wiring {
        has_firewall: true,
        ..Wiring::default()
    });
    let error = run.step("kill", &["m1"]).await.unwrap_err().to_string();
    assert!(error.contains("gives no sign of life"), "{error}");
    assert_eq!(run.off(), [""; 0]);
    assert_eq!(run.active.described(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn leases_verify_a_switch_behind_a_firewall() {
    for (hit, expected) in [
        (["m1"].as_slice(), None),
        (&[], Some("m1 is still running")),
        (&["m2"], Some("m1 is still running")),
        (&["m1", "m2"], Some("m2 also renewed no Lease")),
        (&MACHINES, Some("no other node has renewed its Lease")),
    ] {
        let run = Run::new(Wiring {
            has_firewall: true,
            ..miswired(hit, Report::Echo)
        });
        let tools = run.tools_with_api();
        let m1 = name("m1");
        let witness = Witness::before_cut(&tools, &m1).await.unwrap();
        assert_eq!(witness.sign, Sign::Lease);
        run.rack
            .kill(&m1, PowerCutBarrier::default())
            .await
            .unwrap();
        let report = run.rack.state(&m1).await.unwrap();
        match (witness.confirm_off(&report).await, expected) {
            (Ok(()), None) => start(&tools, &m1).await.unwrap(),
            (Err(error), Some(expected)) if error.to_string().contains(expected) => {}
            (confirmed, _) => panic!("{hit:?}: {confirmed:?}"),
        }
    }
}
