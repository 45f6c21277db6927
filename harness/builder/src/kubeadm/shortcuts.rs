//! Spares joining nodes a long pause. Nodes also join without this, so an error is only logged.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use ring::hmac;
use serde_json::json;

use crate::provisioner::{Provisioner, Result};

/// After this time, the shortcut would save nothing.
const LIMIT: Duration = Duration::from_secs(3);

/// Prepares the cluster for the other nodes.
pub(crate) async fn take(provisioner: &Provisioner) {
    let work = async {
        let first = provisioner.first_master();
        let client = provisioner.access.directly(first.ip).await?;
        sign_cluster_info(&client, &provisioner.secrets.token).await
    };
    let ended = tokio::time::timeout(provisioner.fleet.timeout(LIMIT), work).await;
    if let Err(error) = ended.unwrap_or_else(|late| Err(late.into())) {
        tracing::debug!(%error, "nodes will take longer to join");
    }
}

/// `kubeadm join` looks for this signature every five seconds. The controller manager would write
/// it, but it is still starting.
async fn sign_cluster_info(client: &Client, token: &str) -> Result {
    const NAME: &str = "cluster-info";
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-public");
    let data = maps.get(NAME).await?.data.unwrap_or_default();
    let kubeconfig = data.get("kubeconfig").ok_or("there is nothing to sign")?;
    let (id, secret) = token.split_once('.').ok_or("the token has no id")?;
    let key = format!("jws-kubeconfig-{id}");
    let patch = Patch::Merge(json!({ "data": { key: signature(kubeconfig, id, secret) } }));
    maps.patch(NAME, &PatchParams::default(), &patch).await?;
    Ok(())
}

/// <https://kubernetes.io/docs/reference/access-authn-authz/bootstrap-tokens/#configmap-signing>
fn signature(content: &str, id: &str, secret: &str) -> String {
    let header = BASE64.encode(format!(r#"{{"alg":"HS256","kid":"{id}"}}"#));
    let signed = format!("{header}.{}", BASE64.encode(content));
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    let tag = hmac::sign(&key, signed.as_bytes());
    format!("{header}..{}", BASE64.encode(tag))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signature_is_that_of_kubernetes() {
        // From staging/src/k8s.io/cluster-bootstrap/token/jws/jws_test.go.
        assert_eq!(
            signature(
                "Hello from the other side. I must have called a thousand times.",
                "joshua",
                "my voice is my passcode"
            ),
            "eyJhbGciOiJIUzI1NiIsImtpZCI6Impvc2h1YSJ9..VShe2taLd-YTrmWuRkcL_8QTNDHYxQIEBsAYYiIj1_8"
        );
    }
}
