//! Tests a custom `Client` implementation against a real Redis server.

use std::time::Duration;

use quorate::{Client, Clients, Endpoint, Fault, Outcome, ReadError, Target, Verdict, Writes};
use quorate_scenarios::Bench;
use quorate_scenarios::registry::image;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

crate::case::cases! {
    Lifecycle, DedicatedSmall, Images, Redis: custom_client_detects_writes_lost_with_redis_pod;
}

struct Redis(Endpoint);

impl Redis {
    async fn request(&self, command: &str) -> std::io::Result<String> {
        let mut stream = TcpStream::connect((self.0.host.as_str(), self.0.port)).await?;
        let password = self.0.password.as_deref().unwrap_or_default();
        let request = format!("auth {password}\r\n{command}\r\nquit\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        Ok(response)
    }
}

impl Client for Redis {
    async fn write(&mut self, number: u64) -> Outcome {
        match self.request(&format!("sadd numbers {number}")).await {
            Ok(response) if response.contains(":1") => Outcome::Acknowledged { primary: None },
            other => Outcome::Unknown(format!("{other:?}")),
        }
    }

    async fn read(&mut self) -> Result<Vec<u64>, ReadError> {
        let response = self.request("smembers numbers").await?;
        if response.matches("+OK").count() != 2 {
            return Err(response.into());
        }
        Ok(response
            .lines()
            .filter_map(|line| line.parse().ok())
            .collect())
    }
}

#[tokio::main]
async fn custom_client_detects_writes_lost_with_redis_pod(_: Bench) {
    // A Rust test can only read files inside its repository.
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let programs = ["redis-server=redis-check-rdb"];
    image(directory.path(), "test/redis:1", "redis-server", &programs);
    let topology = directory.path().join("topology.yaml");
    std::fs::write(&topology, "extends: single\nimages: [./busybox.tar]").unwrap();

    let clients = Clients::new("redis.default.svc:6379", Redis)
        .from(Target::Nodes)
        .password_from("redis", "password");
    let result = quorate::test(topology.to_str().unwrap())
        .workload("fixtures/clients/redis.yaml")
        .clients("db", clients)
        .always(Writes::to("db").none_lost())
        .run(async |cluster| {
            cluster.inject(Fault::kill_pod("app=redis")).await?;
            let writes = Writes::to("db").acknowledged();
            cluster.expect(writes, Duration::from_secs(60)).await
        });
    let error = result.await.unwrap_err();
    assert_eq!(error.verdict(), Verdict::Failed, "{error}");
    assert!(error.reason().contains("lost of"), "{error}");
}
