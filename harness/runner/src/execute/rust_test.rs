//! Runs steps that a Rust test sends over a channel, instead of steps from a scenario file.

use std::path::PathBuf;

use kube::Client;
use quorate_engine::failure::{Result, run_error};
use quorate_engine::{Engine, StepServer, TestRequest};
use quorate_model::Cluster;
use quorate_remote::access::Recipient;
use tokio::sync::{mpsc, oneshot};

use crate::testbed::{ClusterCondition, Testbed};
use crate::workload::test_namespace;

/// The channels between a run and a Rust test.
#[derive(Debug)]
pub struct Link {
    /// Signals that the cluster is ready and the test can begin.
    pub ready: oneshot::Sender<Ready>,
    /// The test's requests. The run closes the channel when it stops accepting steps.
    pub requests: mpsc::UnboundedReceiver<TestRequest>,
}

/// The details that a test receives once the cluster is healthy and under observation.
#[derive(Debug)]
pub struct Ready {
    /// The path of the admin kubeconfig.
    pub kubeconfig: PathBuf,
    /// The namespace that was created for the test.
    pub namespace: String,
    /// The cluster, with the machines' actual addresses.
    pub cluster: Cluster,
}

/// Runs a test on a cluster that has passed the health check.
pub(super) async fn run(
    testbed: &Testbed,
    engine: &Engine<'_>,
    api: &Client,
    Link { ready, requests }: Link,
) -> Result<()> {
    let namespace = test_namespace::create(testbed, api).await?;
    let kubeconfig = testbed
        .access
        .export_kubeconfig(Recipient::Test)
        .map_err(run_error)?;
    let server = StepServer::new(engine);
    let ended = engine.run(async {
        let _ = ready.send(Ready {
            kubeconfig,
            namespace,
            cluster: testbed.scenario.cluster.clone(),
        });
        server.serve(requests).await
    });
    let ended = ended.await;
    if server.has_test_code_failed() {
        testbed.condition.set(ClusterCondition::TestCodeFailed);
    }
    ended
}
