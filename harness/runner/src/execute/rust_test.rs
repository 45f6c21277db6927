//! Lets the code of a Rust test decide the steps.

use std::path::PathBuf;

use kube::Client;
use quorate_engine::failure::{Result, run_error};
use quorate_engine::{Engine, StepServer, TestRequest};
use quorate_model::Cluster;
use quorate_remote::access::Recipient;
use tokio::sync::{mpsc, oneshot};

use crate::testbed::{ClusterCondition, Testbed};
use crate::workload::test_namespace;

/// The link between a run and the code of a test.
#[derive(Debug)]
pub struct Link {
    /// Tells the test to begin.
    pub ready: oneshot::Sender<Ready>,
    /// What the test asks for. The run closes it when it takes no more steps.
    pub requests: mpsc::UnboundedReceiver<TestRequest>,
}

/// A healthy cluster under observation.
#[derive(Debug)]
pub struct Ready {
    /// The administrator's kubeconfig.
    pub kubeconfig: PathBuf,
    /// The namespace that was created for the test.
    pub namespace: String,
    /// The machines with their actual addresses.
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
        testbed.condition.set(ClusterCondition::Blameless);
    }
    ended
}
