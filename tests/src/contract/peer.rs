//! What the witness feels when the subject has a fault: on an open connection, and on a new one.

use super::rig::Rig;

const SCRIPT: &str = include_str!("connection.sh");

/// What a peer feels of a machine that says no goodbye.
pub(super) const SILENCE: &str = "an open connection hangs, and a new one gets no answer";
/// What it feels of one that has shut down.
pub(super) const GOODBYE: &str = "an open connection is closed, and a new one gets no answer";

/// Opens a connection from the witness to the subject.
pub(super) async fn connect(rig: &Rig) -> Result<(), String> {
    let address = rig.cluster().machines[rig.subject()].ip.to_string();
    rig.script(rig.subject(), SCRIPT, &["listen"]).await?;
    rig.script(rig.witness(), SCRIPT, &["open", &address])
        .await?;
    Ok(())
}

/// What the witness feels now. This is an error unless it was expected.
pub(super) async fn feels(rig: &Rig, expected: &str) -> Result<String, String> {
    let new = rig.new_connection().await?;
    let open = rig.script(rig.witness(), SCRIPT, &["state"]).await?;
    let felt = format!("an open connection {open}, and a new one {new}");
    if felt == expected {
        Ok(felt)
    } else {
        Err(felt)
    }
}
