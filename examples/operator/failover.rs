//! Tests that the operator keeps reconciling when its leader's node loses power.

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use quorate::{Check, Cluster, Fault, Target};
use serde_json::json;

/// This directory, relative to the package.
const EXAMPLE_DIR: &str = "../examples/operator";
const LEASE: &str = "operators/greeter";
const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test]
async fn standby_takes_over_when_leader_loses_power() -> quorate::Result {
    duct::cmd!(
        format!("{EXAMPLE_DIR}/image.sh"),
        env!("CARGO_BIN_EXE_greeter")
    )
    .run()?;
    quorate::test(&format!("{EXAMPLE_DIR}/topology.yaml"))
        .workload(&format!("{EXAMPLE_DIR}/greeter.yaml"))
        .run(async |cluster| {
            let old_leader = greeting(&cluster, "before").await?;

            let fault = cluster
                .inject(Fault::kill(Target::holder_of(LEASE)))
                .await?;
            cluster.expect(Check::lease_moved(LEASE), MINUTE).await?;
            let new_leader = greeting(&cluster, "during").await?;
            assert_ne!(new_leader, old_leader);

            fault.revert().await?;
            let both = Check::deployment_ready("operators/greeter", 2);
            cluster.expect(both, 2 * MINUTE).await?;
            // The restarted replica must not take the Lease back.
            assert_eq!(greeting(&cluster, "after").await?, new_leader);
            Ok(())
        })
        .await
}

/// Creates a ConfigMap for the operator to reconcile, and returns the name of the pod that did so.
async fn greeting(cluster: &Cluster, name: &str) -> quorate::Result<String> {
    let maps: Api<ConfigMap> = Api::default_namespaced(cluster.client());
    let map = Patch::Apply(json!({
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": { "name": name, "labels": { "greet": "true" } },
    }));
    let greeted = async || {
        let map = maps.patch(name, &PatchParams::apply("test"), &map).await?;
        let pod = map.annotations().get("greeted-by");
        Ok(pod
            .ok_or("the ConfigMap has no `greeted-by` annotation yet")?
            .clone())
    };
    let title = format!("the ConfigMap `{name}` is greeted");
    cluster.eventually(&title, MINUTE, greeted).await
}
