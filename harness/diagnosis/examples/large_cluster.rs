//! Benchmarks the `quorate check` rules on 200 nodes and 5,000 pods. The budget is 2 s and 200 MB.
//!
//! Run with `cargo run --release --package quorate-diagnosis --example large_cluster`.

#![allow(clippy::print_stdout, reason = "the benchmark prints its results")]

use std::time::Instant;

use quorate_diagnosis::predict::predict;
use quorate_model::snapshot::{
    MachineSnapshot, NodeSnapshot, PodSnapshot, ServiceSnapshot, Snapshot, UnitSnapshot,
};
use quorate_model::{MachineName, ServiceName};

const NODES: usize = 200;
const PODS: usize = 5000;

fn main() {
    let snapshot = snapshot();
    let started = Instant::now();
    let findings = predict(&snapshot).findings.len();
    println!("{findings} findings in {:?}", started.elapsed());
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    println!("peak memory: {}", peak.unwrap_or("unknown").trim());
}

/// Builds the worst case: one Deployment and Service per pod, and no kubelet enabled at boot.
fn snapshot() -> Snapshot {
    let mut snapshot = Snapshot::default();
    for index in 0..NODES {
        let name = MachineName::from(format!("node{index}"));
        let address = format!("192.0.2.{index}");
        let kubelet = UnitSnapshot {
            state: "active".to_owned(),
            at_boot: "disabled".to_owned(),
        };
        let machine = MachineSnapshot {
            units: [("kubelet".to_owned(), kubelet)].into(),
            ..MachineSnapshot::default()
        };
        snapshot.machines.insert(name.clone(), machine);
        snapshot.addresses.insert(name.clone(), address.clone());
        snapshot.nodes.push(NodeSnapshot {
            name,
            addresses: vec![address],
            ready: true,
            ..NodeSnapshot::default()
        });
    }
    for index in 0..PODS {
        let name = ServiceName::new("shop", &format!("app{index}"));
        snapshot.pods.push(PodSnapshot {
            owner: Some(format!("deployment/{name}").into()),
            node: Some(format!("node{}", index % NODES).into()),
            ready: true,
            toleration_seconds: Some(300),
            services: vec![name.clone()],
            ..PodSnapshot::default()
        });
        snapshot.services.push(ServiceSnapshot {
            name,
            ..ServiceSnapshot::default()
        });
    }
    snapshot
}
