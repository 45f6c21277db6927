//! Tests newly created machines: address, hostname and SSH access.

use std::time::Duration;

use quorate_model::{MachineName, State};

use super::findings::{Findings, Requirement};
use super::rig::{Rig, message};

/// An argument that a shell would mangle unless it is quoted correctly.
const SPECIAL_CHARACTERS: &str = r#"it's "two" words; $HOME `id` \ *"#;

/// Starts both machines and tests them. Returns whether they started.
pub(super) async fn check(rig: &Rig, findings: &mut Findings) -> bool {
    if let Err(error) = rig.up().await {
        findings.fail(
            Requirement::ComesUp,
            format!("{error}\nlast output of Vagrant:\n{}", rig.vagrant_output()),
        );
        return false;
    }
    findings.add(Requirement::ComesUp, rig.expect_state(State::Running).await);
    for name in rig.names() {
        findings.add(Requirement::Address, address(rig, name).await);
        findings.add(Requirement::Hostname, hostname(rig, name).await);
        findings.add(Requirement::Ssh, ssh(rig, name).await);
    }
    let reached = rig.wait_for_reachable(true, Duration::from_secs(5)).await;
    findings.add(
        Requirement::Address,
        reached.map(|_| "the witness reaches the subject"),
    );
    findings.add(
        Requirement::OtherRunsUnaffected,
        survives_removal_of_another_run(rig).await,
    );
    true
}

/// Checks that a machine has the expected address and prefix length.
pub(super) async fn address(rig: &Rig, name: &MachineName) -> Result<String, String> {
    let ip = rig.cluster().machines[name].ip;
    let network = rig.cluster().network;
    let output = rig
        .run(
            name,
            &[
                "ip",
                "-oneline",
                "-4",
                "address",
                "show",
                "to",
                &format!("{ip}/32"),
            ],
        )
        .await?;
    let wanted = format!("{ip}/{}", network.prefix_len());
    match output.split_whitespace().any(|word| word == wanted) {
        true => Ok(format!("{name} has {wanted}")),
        false => Err(format!(
            "{name} should have {wanted}, but `ip address show` printed {output:?}"
        )),
    }
}

/// Checks that a machine has the expected fully qualified hostname.
pub(super) async fn hostname(rig: &Rig, name: &MachineName) -> Result<String, String> {
    let wanted = format!("{name}.example.com");
    let found = rig.run(name, &["hostname", "--fqdn"]).await?;
    if found == wanted {
        Ok(found)
    } else {
        Err(format!("the hostname of {name} is {found:?}, not {wanted}"))
    }
}

async fn ssh(rig: &Rig, name: &MachineName) -> Result<String, String> {
    let user = rig.run(name, &["id", "--user"]).await?;
    let echoed = rig
        .run(name, &["printf", "%s|", SPECIAL_CHARACTERS, ""])
        .await?;
    match (user.as_str(), echoed == format!("{SPECIAL_CHARACTERS}||")) {
        ("0", true) => Ok("as root, with unchanged arguments".to_owned()),
        _ => Err(format!(
            "{name}: user {user}, and the argument {SPECIAL_CHARACTERS:?} came back as {echoed:?}"
        )),
    }
}

async fn survives_removal_of_another_run(rig: &Rig) -> Result<String, String> {
    let another = format!("{}x", rig.site.prefix());
    rig.provider().remove(&another).await.map_err(message)?;
    rig.expect_state(State::Running).await?;
    rig.run(rig.subject(), &["true"]).await?;
    Ok(format!(
        "{another} was removed, and {} is still running",
        rig.subject()
    ))
}
