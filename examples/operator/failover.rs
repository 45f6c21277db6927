//! Does the operator go on working when the node of its leader loses power?

use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use quorate::{Check, Cluster, Fault, Target};
use serde_json::json;

/// This directory, relative to the package.
const HERE: &str = "../examples/operator";
const LEASE: &str = "operators/greeter";
const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test]
async fn another_replica_takes_over_when_the_leader_loses_power() -> quorate::Result {
    duct::cmd!(format!("{HERE}/image.sh"), env!("CARGO_BIN_EXE_greeter")).run()?;
    quorate::test(&format!("{HERE}/topology.yaml"))
        .workload(&format!("{HERE}/greeter.yaml"))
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
            // The old leader is back, and must not take over again.
            assert_eq!(greeting(&cluster, "after").await?, new_leader);
            Ok(())
        })
        .await
}

/// Gives the operator a piece of work, and returns the pod that has done it.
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
        Ok(pod.ok_or("nobody has greeted it")?.clone())
    };
    let title = format!("the ConfigMap `{name}` is greeted");
    cluster.eventually(&title, MINUTE, greeted).await
}
