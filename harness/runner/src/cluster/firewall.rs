//! Stops a run if a virtual machine loses its egress firewall. Unlike a container, it has no second
//! layer on the host.

use std::time::Duration;

use futures::future::select_all;
use quorate_model::MachineName;
use quorate_model::problem::Problem;

use crate::testbed::Testbed;

const INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Waits until a machine has lost its firewall, restores it, and returns the error message.
pub(super) async fn wait_until_lost(testbed: &Testbed) -> String {
    // Each machine has its own loop, so that one that hangs does not delay the others.
    let each = testbed.fleet.machines().map(|machine| {
        Box::pin(async move {
            // A machine that does not answer is asked again.
            while was_lost(testbed, &machine.name).await != Some(true) {
                tokio::time::sleep(testbed.fleet.timeout(INTERVAL)).await;
            }
            lost(&machine.name)
        })
    });
    select_all(each).await.0.into()
}

pub(super) fn lost(machine: &MachineName) -> Problem {
    Problem::new(
        format!(
            "the egress firewall on {machine} was removed or changed, so packets could leave the cluster"
        ),
        "remove the command that deletes the nftables table `quorate-firewall`, such as `nft flush \
         ruleset`. To permit a connection, add `allow-egress` to the topology",
    )
}

async fn was_lost(testbed: &Testbed, machine: &MachineName) -> Option<bool> {
    if testbed.active.switched_off(machine) || testbed.active.paused(machine) {
        return None;
    }
    let ssh = testbed.fleet.ssh(machine).ok()?;
    let script = ssh.script(include_str!("firewall.sh"), &[]);
    let output = script.timeout(testbed.fleet.timeout(TIMEOUT)).output();
    Some(output.await.ok()?.stdout.trim() == "lost")
}
