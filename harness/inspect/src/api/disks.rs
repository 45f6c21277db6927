//! Recognizes the disks of Kubernetes' in-tree volume types, which attach to one node at a time.

use k8s_openapi::api::core::v1::{PersistentVolumeSpec, Volume};

/// A disk, with the volume plugin that attaches it.
#[derive(Debug)]
pub(super) struct Disk {
    plugin: &'static str,
    id: String,
}

/// Pods and PersistentVolumes have the same fields for these disks, but in different types.
macro_rules! disk {
    ($source:expr) => {
        [
            (
                "aws-ebs",
                $source
                    .aws_elastic_block_store
                    .as_ref()
                    .map(|it| &it.volume_id),
            ),
            (
                "azure-disk",
                $source.azure_disk.as_ref().map(|it| &it.disk_uri),
            ),
            ("cinder", $source.cinder.as_ref().map(|it| &it.volume_id)),
            (
                "gce-pd",
                $source.gce_persistent_disk.as_ref().map(|it| &it.pd_name),
            ),
            ("rbd", $source.rbd.as_ref().map(|it| &it.image)),
            (
                "vsphere-volume",
                $source.vsphere_volume.as_ref().map(|it| &it.volume_path),
            ),
        ]
        .into_iter()
        .find_map(|(plugin, id)| {
            Some(Disk {
                plugin,
                id: id?.clone(),
            })
        })
    };
}

pub(super) fn of_volume(volume: &Volume) -> Option<Disk> {
    disk!(volume)
}

pub(super) fn of_persistent_volume(volume: &PersistentVolumeSpec) -> Option<Disk> {
    disk!(volume)
}

impl Disk {
    /// Returns the disk's name in the status of nodes. Since the migration to CSI, that is the name
    /// of a CSI volume which ends like the disk's ID.
    pub(super) fn attachment<'a>(&self, mut attached: impl Iterator<Item = &'a str>) -> String {
        let ending = self.id.rsplit('/').next().unwrap_or_default();
        let listed = attached.find(|name| name.rsplit(['/', '^']).next() == Some(ending));
        listed.map_or_else(
            || format!("kubernetes.io/{}/{}", self.plugin, self.id),
            str::to_owned,
        )
    }
}
