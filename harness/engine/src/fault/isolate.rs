//! `isolate`: the provider unplugs the machine's cable to the private network.

use jiff::Timestamp;

use super::key::Key;
use super::{Done, Facts, FaultContext, FaultError, Result, Verb, args};
use crate::machine::capability::Capability;
use crate::model::{MachineName, Service};

pub(super) static KEY: Key = Key::machines(
    "isolate: master2",
    "Unplug machines from the private network",
    Verb::Isolate,
);

pub(super) fn facts() -> Facts {
    Facts {
        disables: Service::all(),
        requires: Some(Capability::Cable),
        ..Facts::from_outside(
            &KEY,
            "unplugs the private network through the machine's provider",
        )
    }
}

/// Unplugs the cable, or plugs it in again.
pub(super) async fn plug(
    context: &FaultContext<'_>,
    machine: &MachineName,
    up: bool,
) -> Result<Done> {
    let begun = Timestamp::now();
    let before = context
        .fleet
        .link(machine, context.cancel)
        .await
        .map_err(|error| FaultError::from(error).refused())?;
    if before.up == up {
        return Err(match up {
            true => FaultError::Gone(format!("the fault did not last: {}", before.proof)),
            false => FaultError::Refused(format!(
                "`isolate` would do nothing to {machine}: {}",
                before.proof
            )),
        });
    }
    context.fleet.set_link(machine, up).await?;
    let link = context.fleet.link(machine, context.cancel).await?;
    if link.up != up {
        return Err(FaultError::Other(format!(
            "`isolate` had no effect on {machine}: {}",
            link.proof
        )));
    }
    let wanted = args(&[&context.address(machine), &u8::from(up)]);
    let carrier = context
        .script(machine, "carrier", include_str!("carrier.sh"), &wanted)
        .await
        .map_err(FaultError::halfway)?;
    Ok(Done {
        begun,
        proof: format!("{}; in the machine {carrier}", link.proof),
    })
}

use crate::written;
use serde_json::json;

impl written::Fault {
    /// Unplugs machines from the private network. [`restore`](Self::restore) reverts it.
    ///
    /// YAML: `isolate: master2`
    pub fn isolate(on: impl Into<written::Target>) -> Self {
        Self(json!({ "isolate": on.into() }))
    }
}
