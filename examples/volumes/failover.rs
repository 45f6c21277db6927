//! Measures how long a database is down when its node dies and on-call follows the runbook.

use std::time::Duration;

use quorate::{Check, Clients, Fault, Writes};

const MINUTE: Duration = Duration::from_secs(60);

#[tokio::test]
async fn database_moves_once_its_node_is_out_of_service() -> quorate::Result {
    quorate::test("stacked-3-workers")
        .workload("redis")
        .clients(
            "db",
            Clients::redis("redis://redis.default.svc").from("master1"),
        )
        .run(async |cluster| {
            let power_cut = cluster.inject(Fault::kill("node-of name=redis")).await?;
            cluster
                .expect(Check::node_not_ready("chosen"), 2 * MINUTE)
                .await?;
            let taint = cluster.inject(Fault::out_of_service("chosen")).await?;
            cluster
                .expect(Writes::to("db").acknowledged(), 2 * MINUTE)
                .await?;
            assert!(cluster.longest_outage("writes:db@master1").await? < 2 * MINUTE);
            // The taint must stay until the node is back.
            power_cut.revert().await?;
            taint.revert().await
        })
        .await
}
