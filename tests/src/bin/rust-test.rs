//! Rust tests that end in all possible ways. `clusters/library.rs` starts them, each in a process of
//! its own, with the arguments of `quorate run`. The "scenario" is the name of the test.

#![allow(clippy::print_stderr)]

use std::cell::Cell;
use std::net::TcpStream;
use std::process::ExitCode;
use std::time::Duration;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::{ObjectMeta, PostParams};
use quorate::{Check, Cluster, Fault, Requests, Writes};

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let name = std::env::args().nth(2).unwrap_or_default();
    let test = quorate::test("single")
        .always(Requests::api().outage_below(MINUTE))
        .always(Writes::to_api().none_lost());
    let ended = test.run(async |cluster| {
        create_the_only_config_map(&cluster).await?;
        let fault = cluster.inject(Fault::block("master1", [10250])).await?;
        match name.as_str() {
            "passes" => {
                // This blocks the test's runtime, but not the observers.
                std::thread::sleep(Duration::from_secs(3));
                // The fault must drop a packet.
                let master = cluster
                    .address("master1")
                    .ok_or("the master has no address")?;
                assert!(
                    TcpStream::connect_timeout(&(master, 10250).into(), Duration::from_millis(200))
                        .is_err()
                );
                fault.revert().await?;
                succeed_at_the_second_attempt(&cluster).await?;
                cluster.expect(Check::etcd_healthy(), MINUTE).await
            }
            "panics" => panic!("no widget"),
            _ => {
                cluster
                    .step("hang", 10 * MINUTE, std::future::pending())
                    .await
            }
        }
    });
    match ended.await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error:?}");
            error.verdict().exit_code().into()
        }
    }
}

async fn succeed_at_the_second_attempt(cluster: &Cluster) -> quorate::Result {
    let has_tried = Cell::new(false);
    let attempt = async || -> quorate::Result {
        if has_tried.replace(true) {
            Ok(())
        } else {
            Err("not yet".into())
        }
    };
    cluster
        .eventually("a second attempt", MINUTE, attempt)
        .await
}

/// Fails if the test sees the ConfigMap of an earlier one.
async fn create_the_only_config_map(cluster: &Cluster) -> quorate::Result {
    let maps: Api<ConfigMap> = Api::default_namespaced(cluster.client());
    let metadata = ObjectMeta {
        name: Some("only".to_owned()),
        ..ObjectMeta::default()
    };
    let map = ConfigMap {
        metadata,
        ..ConfigMap::default()
    };
    maps.create(&PostParams::default(), &map).await?;
    Ok(())
}
