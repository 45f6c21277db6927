use quorate_model::Service;
use quorate_providers::machine::attached::AttachedMachines;
use quorate_providers::process::{Command, ProcessError};

use super::*;
use crate::fault::tools::{COMMON, REFUSED};

/// Injects a fault into two machines that are off, and returns the faults that the end of the run
/// would revert. The second machine takes longer to say so.
async fn active_after(verb: FaultAction, cancel: &CancellationToken) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let file = path.join("cluster.yaml");
    let cluster = "
name: theirs
may-be-broken: true
distribution: kubeadm
api: masters
network: 10.0.0.0/24
machines:
  m1: { role: master, ip: 10.0.0.1, ssh: m1, power: { off: 'true', on: 'true', state: echo off } }
  m2: { role: master, ip: 10.0.0.2, ssh: m2, power: { off: 'true', on: 'true', state: sleep 0.3; echo off } }
";
    std::fs::write(&file, cluster).unwrap();
    let cluster =
        quorate_syntax::cluster_file::load(&file, &std::fs::read_to_string(&file).unwrap())
            .unwrap();
    let attached = AttachedMachines::new(cluster.attachment().unwrap()).unwrap();
    let recorder = Recorder::unwritten();
    let context = FaultContext {
        fleet: &Fleet::attached(attached, &cluster, path, path.to_owned(), recorder.clone()),
        access: &Access::new(path.to_owned(), cluster.api_port()),
        recorder: &recorder,
        cancel,
        step: Some(0),
        active: &FaultTracker::default(),
        layout: cluster.layout,
        exports: BTreeMap::new(),
    };
    let on: Vec<MachineName> = cluster.machines.keys().cloned().collect();
    let error = context.inject(&verb, &on).await.unwrap_err();
    assert!(matches!(error, FaultError::Refused(_)), "{verb:?}: {error}");
    context.active.described()
}

/// Otherwise the end of the run would switch on a machine that Quorate has not switched off.
#[tokio::test]
async fn a_machine_that_refuses_after_another_one_is_not_reverted() {
    assert_eq!(
        active_after(FaultAction::Kill, &CancellationToken::new()).await,
        [""; 0]
    );
}

#[tokio::test]
async fn a_fault_whose_lease_cannot_be_taken_is_not_reverted() {
    let verb = FaultAction::StopService {
        service: Service::Kubelet,
    };
    assert_eq!(active_after(verb, &CancellationToken::new()).await, [""; 0]);
}

/// Reverting `fill-etcd`, for example, would compact the database and disarm alarms that Quorate
/// has not raised.
#[tokio::test]
async fn no_fault_is_reverted_if_it_gives_up_before_its_first_change() {
    let cancel = CancellationToken::new();
    cancel.cancel();
    for verb in crate::fault::tests::all()
        .into_iter()
        .filter(|verb| crate::fault::inverse(verb).is_some())
    {
        assert_eq!(active_after(verb, &cancel).await, [""; 0]);
    }
}

#[test]
fn an_error_of_a_script_is_a_refusal_only_before_its_first_change() {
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
            include_str!("../change-address.sh"),
            "change 203.0.113.1 250",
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
        assert!(
            matches!(error, ProcessError::Status { status, .. } if status.code() == Some(code)),
            "{error}"
        );
    }
}
