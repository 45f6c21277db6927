//! Installs Calico. The cluster health check later waits until it is ready on every node.

use std::time::Duration;

use minijinja::{Value, context};
use quorate_providers::artifact::{Calico, CalicoImage};
use quorate_remote::template::render;

use crate::provisioner::{Provisioner, Result};

const TIMEOUT: Duration = Duration::from_secs(120);
/// The directory for the manifest on the first master.
const DIRECTORY: &str = "/etc/kubernetes/calico";

/// Applies Calico's release manifest, customized with Kustomize.
pub(super) async fn install(provisioner: &Provisioner, calico: &Calico) -> Result {
    let first = provisioner.first_master();
    let work = |_| async {
        let manifest = std::fs::read_to_string(&calico.manifest)
            .map_err(|error| format!("cannot read {}: {error}", calico.manifest.display()))?;
        let overlay = kustomization(provisioner, &calico.images)?;
        provisioner
            .upload(first, &format!("{DIRECTORY}/calico.yaml"), "644", &manifest)
            .await?;
        provisioner
            .upload(
                first,
                &format!("{DIRECTORY}/kustomization.yaml"),
                "644",
                &overlay,
            )
            .await?;
        provisioner
            .script(first, "calico", include_str!("calico.sh"), &[DIRECTORY])
            .await
    };
    provisioner
        .step("install Calico", Some(first), TIMEOUT, work)
        .await
        .map(drop)
}

/// Renders the Kustomization that adapts the release manifest to this cluster.
fn kustomization(provisioner: &Provisioner, images: &[CalicoImage]) -> Result<String> {
    let repository = |name: &str| {
        name.rsplit_once(':')
            .map_or(name, |(repository, _)| repository)
            .to_owned()
    };
    let images = images
        .iter()
        .map(|image| (repository(&image.named), repository(&image.imported)));
    let renamed: Vec<Value> = images
        .filter(|(from, to)| from != to)
        .map(|(from, to)| context! { from, to })
        .collect();
    let cluster = &provisioner.cluster;
    let values = context! {
        renamed,
        network => cluster.network.to_string(),
        pod_subnet => provisioner.recipe.kubernetes.pod_subnet.to_string(),
    };
    Ok(render(include_str!("calico-kustomization.yaml"), values)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    fn image(named: &str, imported: &str) -> CalicoImage {
        CalicoImage {
            named: named.into(),
            imported: imported.into(),
            archive: "/nowhere".into(),
        }
    }

    #[test]
    fn kustomization_sets_networks_and_renames_images() {
        let provisioner = testing::provisioner("stacked-3", "1.36.2");
        let same = image("quay.io/calico/cni:v3.32.1", "quay.io/calico/cni:v3.32.1");
        insta::assert_snapshot!(
            "none-renamed",
            kustomization(&provisioner, std::slice::from_ref(&same)).unwrap()
        );
        let other = image(
            "quay.io/calico/node:v3.32.1",
            "docker.io/calico/node:v3.32.1",
        );
        insta::assert_snapshot!(
            "one-renamed",
            kustomization(&provisioner, &[same, other]).unwrap()
        );
    }
}
