use std::assert_matches;

use async_trait::async_trait;
use quorate_model::problem::Problem;
use quorate_model::{Machine, State};
use quorate_remote::capability::Capability;
use quorate_remote::error::MachineError;
use quorate_remote::power::{Link, Power, PowerReport};
use quorate_remote::process::{Command, ProcessError};
use quorate_remote::ssh::{HostKeys, Ssh};

use super::*;
use crate::fault::network;
use crate::fault::testing::action;
use crate::fault::tools::{COMMON, REFUSED};

/// A provider whose machines are always off, and whose operations all fail.
#[derive(Debug)]
struct PoweredOff;

fn unavailable<T>() -> std::result::Result<T, MachineError> {
    Err(MachineError("the machine is off".to_owned()))
}

#[async_trait]
impl Power for PoweredOff {
    async fn why_unsupported(&self, _: &[MachineName], _: Capability) -> Option<Problem> {
        None
    }

    async fn ssh_config(
        &self,
        _: &Machine,
        _: &Ssh,
    ) -> std::result::Result<Option<(String, HostKeys)>, MachineError> {
        unavailable()
    }

    async fn state(&self, machine: &MachineName) -> std::result::Result<PowerReport, MachineError> {
        if machine == "m2" {
            tokio::time::sleep(std::time::Duration::from_millis(300)).await;
        }
        Ok(PowerReport::new(State::Stopped, "off"))
    }

    async fn start(
        &self,
        _: &MachineName,
        _: &CancellationToken,
    ) -> std::result::Result<(), MachineError> {
        unavailable()
    }

    async fn kill(
        &self,
        _: &MachineName,
        _: PowerCutBarrier,
    ) -> std::result::Result<Option<String>, MachineError> {
        unavailable()
    }

    async fn set_paused(
        &self,
        _: &MachineName,
        _: bool,
        _: &CancellationToken,
    ) -> std::result::Result<(), MachineError> {
        unavailable()
    }

    async fn set_link(&self, _: &MachineName, _: bool) -> std::result::Result<(), MachineError> {
        unavailable()
    }

    async fn link(&self, _: &MachineName) -> std::result::Result<Link, MachineError> {
        unavailable()
    }
}

/// Injects a fault into two powered-off machines, and returns the faults that remain tracked. The
/// second machine reports its state more slowly than the first.
async fn active_after(fault: FaultAction, cancel: &CancellationToken) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    let file = path.join("cluster.yaml");
    let cluster = "
name: theirs
allow-disruption: true
distribution: kubeadm
api: masters
network: 10.0.0.0/24
machines:
  m1: { role: master, ip: 10.0.0.1, ssh: m1 }
  m2: { role: master, ip: 10.0.0.2, ssh: m2 }
";
    std::fs::write(&file, cluster).unwrap();
    let cluster =
        quorate_syntax::cluster_file::load(&file, &std::fs::read_to_string(&file).unwrap())
            .unwrap();
    let recorder = Recorder::unwritten();
    let context = FaultContext {
        fleet: &Fleet::new(
            PoweredOff,
            &cluster,
            path,
            path.to_owned(),
            recorder.clone(),
        ),
        access: &Access::new(path.to_owned(), cluster.api_port),
        recorder: &recorder,
        cancel,
        step: Some(0),
        active: &FaultTracker::default(),
        layout: cluster.layout,
        exports: BTreeMap::new(),
    };
    let on: Vec<MachineName> = cluster.machines.keys().cloned().collect();
    let error = context.inject(&fault, &on).await.unwrap_err();
    assert!(
        matches!(error, FaultError::Refused(_)),
        "{fault:?}: {error}"
    );
    context.active.described()
}

/// Otherwise the cleanup would power on a machine that Quorate did not power off.
#[tokio::test]
async fn inject_untracks_the_fault_on_every_machine_that_refuses() {
    assert_eq!(
        active_after(action("kill"), &CancellationToken::new()).await,
        [""; 0]
    );
}

#[tokio::test]
async fn inject_untracks_a_fault_whose_lease_fails() {
    let fault = action("stop-service: { service: kubelet }");
    assert_eq!(
        active_after(fault, &CancellationToken::new()).await,
        [""; 0]
    );
}

/// Reverting `fill-etcd`, for example, would compact the database and disarm alarms that Quorate
/// has not raised.
#[tokio::test]
async fn inject_untracks_faults_that_fail_before_their_first_change() {
    let cancel = CancellationToken::new();
    cancel.cancel();
    for fault in crate::fault::tests::example_actions()
        .into_iter()
        .filter(FaultAction::lasts)
    {
        assert_eq!(active_after(fault, &cancel).await, [""; 0]);
    }
}

#[test]
fn script_errors_are_refusals_only_before_the_first_change() {
    for (script, args, code) in [
        ("looking; false", "", REFUSED),
        ("looking; changing; false", "", 1),
        (network::SCRIPT, "block 203.0.113.1 both 2380", REFUSED),
        (
            include_str!("../slow.sh"),
            "add 203.0.113.1 1000 - -",
            REFUSED,
        ),
        (
            include_str!("../fill-disk.sh"),
            "/no/manifests fill 0",
            REFUSED,
        ),
        (
            include_str!("../slow-disk.sh"),
            "/no/manifests add 1000",
            REFUSED,
        ),
    ] {
        let bash = Command::new("bash")
            .args(["-c", &format!("{COMMON}{script}"), "bash"])
            .args(args.split(' '));
        let error = bash.label(args).run(&CancellationToken::new()).unwrap_err();
        assert_matches!(error, ProcessError::Status { status, .. } if status.code() == Some(code));
    }
}

#[test]
fn revert_results_come_only_from_result_lines() {
    for (output, dropped_nothing, pods_ended) in [
        ("@result dropped-packets=0\nreverted", true, false),
        (
            "@result pods-remaining=0\n@result dropped-packets=10\nreverted",
            false,
            true,
        ),
        ("reverted", false, false),
    ] {
        let expected = super::RevertResults {
            dropped_nothing,
            pods_ended,
        };
        assert_eq!(
            super::RevertResults::parse(output),
            (expected, "reverted".to_owned())
        );
    }
}
