//! A Rust test that passes, panics or hangs on request.
//!
//! `clusters/library.rs` runs this binary in place of `quorate run`. The scenario argument selects
//! the behavior: `passes`, `panics`, or anything else to hang.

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
    let result = test.run(async |cluster| {
        create_marker_config_map(&cluster).await?;
        let fault = cluster.inject(Fault::block("master1", [10250])).await?;
        match name.as_str() {
            "passes" => {
                // Blocking the test's runtime must not stall the observers.
                std::thread::sleep(Duration::from_secs(3));
                // A `block` fault that drops no packets is an error, so send one.
                let master = cluster
                    .address("master1")
                    .ok_or("the master has no address")?;
                assert!(
                    TcpStream::connect_timeout(&(master, 10250).into(), Duration::from_millis(200))
                        .is_err()
                );
                fault.revert().await?;
                succeed_on_second_attempt(&cluster).await?;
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
    match result.await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("Error: {error:?}");
            error.verdict().exit_code().into()
        }
    }
}

async fn succeed_on_second_attempt(cluster: &Cluster) -> quorate::Result {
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

/// Creates a ConfigMap with a fixed name, which fails if an earlier test was not cleaned up.
async fn create_marker_config_map(cluster: &Cluster) -> quorate::Result {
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
