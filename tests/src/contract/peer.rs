//! Observes, from the witness, how a fault on the subject affects open and new connections.

use super::rig::Rig;

const SCRIPT: &str = include_str!("connection.sh");

/// The expected behavior if the subject disappears without closing its connections.
pub(super) const SILENT: &str = "an open connection hangs, and a new one gets no answer";
/// The expected behavior after a clean shutdown.
pub(super) const CLOSED: &str = "an open connection is closed, and a new one gets no answer";

/// Opens a connection from the witness to the subject.
pub(super) async fn connect(rig: &Rig) -> Result<(), String> {
    let address = rig.cluster().machines[rig.subject()].ip.to_string();
    rig.script(rig.subject(), SCRIPT, &["listen"]).await?;
    rig.script(rig.witness(), SCRIPT, &["open", &address])
        .await?;
    Ok(())
}

/// Describes the current behavior of both connections. Returns `Err` unless it matches `expected`.
pub(super) async fn expect_connections(rig: &Rig, expected: &str) -> Result<String, String> {
    let new = rig.new_connection().await?;
    let open = rig.script(rig.witness(), SCRIPT, &["state"]).await?;
    let observed = format!("an open connection {open}, and a new one {new}");
    if observed == expected {
        Ok(observed)
    } else {
        Err(observed)
    }
}
