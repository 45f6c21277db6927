//! Connects each movable volume to the node that Kubernetes' attach/detach controller chose.

use futures::future::join_all;
use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt};
use quorate_model::problem::Error;
use quorate_model::{MachineName, NodeName, State};
use quorate_providers::machine::built::BuiltMachines;
use quorate_providers::machine::volume::MovableVolume;
use quorate_remote::power::Power;

use super::{Volumes, call_api, try_on_machine};

/// What the provisioner last did with a movable volume.
#[derive(Debug, Clone, Default)]
pub(super) struct Attachment {
    holder: Option<Holder>,
    /// Whether `holder`, and no other machine, has the volume. Unknown volumes start without it.
    is_settled: bool,
    /// Why the last attempt failed on a running machine.
    pub(super) problem: Option<String>,
}

impl Attachment {
    pub(super) fn is_detached(&self) -> bool {
        self.is_settled && self.holder.is_none()
    }
}

/// One boot of a node. After a reboot, a volume must be presented again.
#[derive(Debug, Clone, PartialEq)]
struct Holder {
    machine: MachineName,
    boot: Option<String>,
}

impl Holder {
    /// Finds the node that lists `volume` as attached. Of several, `current` keeps it.
    fn among(nodes: &[Node], volume: &MovableVolume, current: Option<&Self>) -> Option<Self> {
        let holders = nodes.iter().filter_map(|node| {
            let status = node.status.as_ref()?;
            let mut attached = status.volumes_attached.iter().flatten();
            attached
                .any(|listed| listed.name.contains(volume.id()))
                .then(|| Self {
                    machine: NodeName(&node.name_any()).short().into(),
                    boot: status.node_info.as_ref().map(|info| info.boot_id.clone()),
                })
        });
        holders.min_by_key(|holder| current.is_none_or(|current| current.machine != holder.machine))
    }
}

impl Volumes {
    pub(super) async fn follow_attachments(&self, client: &Client) -> Result<(), Error> {
        let known = self.attachments.borrow().clone();
        if known.is_empty() {
            return Ok(());
        }
        let nodes = call_api(Api::<Node>::all(client.clone()).list(&ListParams::default())).await?;
        let each = known.iter().map(async |(volume, before)| {
            let holder = Holder::among(&nodes.items, volume, before.holder.as_ref());
            if before.is_settled && holder == before.holder {
                return;
            }
            let from = before.holder.as_ref().map(|holder| &holder.machine);
            let to = holder.as_ref().map(|holder| &holder.machine);
            let moved = self.move_volume(volume, from, to).await;
            let after = Attachment {
                holder,
                is_settled: matches!(moved, Ok(true)),
                problem: moved
                    .err()
                    .map(|error| format!("cannot move the volume {}: {error}", volume.id())),
            };
            if let Some(problem) = &after.problem {
                self.warnings.warn_once(problem);
            }
            self.attachments.borrow_mut().insert(volume.clone(), after);
        });
        join_all(each).await;
        Ok(())
    }

    /// Returns `false` if the volume has to wait for the machine `to`.
    async fn move_volume(
        &self,
        volume: &MovableVolume,
        from: Option<&MachineName>,
        to: Option<&MachineName>,
    ) -> Result<bool, Error> {
        let BuiltMachines { provider, site, .. } = &self.machines;
        let store = provider.volumes();
        if let Some(machine) = from.filter(|_| from != to)
            && self.is_running(machine).await?
        {
            try_on_machine(volume.withdraw(&self.ssh(machine))).await?;
        }
        let Some(machine) = to else {
            store.fence(site, volume, None).await?;
            return Ok(true);
        };
        if !self.is_running(machine).await? {
            return Ok(false);
        }
        store.fence(site, volume, to).await?;
        let disk = store.connect(site, volume, machine).await?;
        Ok(try_on_machine(volume.present(&self.ssh(machine), &disk)).await?)
    }

    async fn is_running(&self, machine: &MachineName) -> Result<bool, Error> {
        Ok(self.machines.state(machine).await?.state == State::Running)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn volume_stays_with_its_holder_until_that_node_stops_listing_it() {
        let volume = MovableVolume::of_claim("0b3ed0c4");
        let node = |name: &str, id: &str| -> Node {
            let attached =
                json!([{ "name": format!("kubernetes.io/fc/[{id}]"), "devicePath": "" }]);
            serde_json::from_value(
                json!({ "metadata": { "name": name }, "status": { "volumesAttached": attached } }),
            )
            .unwrap()
        };
        let second = Holder {
            machine: "worker2".into(),
            boot: None,
        };
        let holder = |nodes: &[Node]| {
            Holder::among(nodes, &volume, Some(&second)).map(|holder| holder.machine)
        };
        let both = [node("worker1", volume.id()), node("worker2", volume.id())];
        assert_eq!(holder(&both).unwrap(), "worker2");
        assert_eq!(holder(&both[..1]).unwrap(), "worker1");
        assert_eq!(holder(&[node("worker2", "other")]), None);
    }
}
