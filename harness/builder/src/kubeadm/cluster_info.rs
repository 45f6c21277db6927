//! Signs the `cluster-info` ConfigMap early, so that nodes can join without waiting for the
//! controller manager. This is only an optimization, so errors are logged and ignored.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use ring::hmac;
use serde_json::json;

use crate::provisioner::{Provisioner, Result};

/// Beyond this timeout, signing early would no longer save time.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Signs `cluster-info` with the bootstrap token, on a best-effort basis.
pub(crate) async fn presign(provisioner: &Provisioner) {
    let work = async {
        let first = provisioner.first_master();
        let client = provisioner.access.directly(first.ip).await?;
        sign_cluster_info(&client, &provisioner.secrets.token).await
    };
    let result = tokio::time::timeout(provisioner.fleet.timeout(TIMEOUT), work).await;
    if let Err(error) = result.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        tracing::debug!(%error, "cannot sign cluster-info; nodes will take longer to join");
    }
}

/// Adds the signature that `kubeadm join` polls for every five seconds. The controller manager
/// normally adds it, but is still starting at this point.
async fn sign_cluster_info(client: &Client, token: &str) -> Result {
    const NAME: &str = "cluster-info";
    let maps: Api<ConfigMap> = Api::namespaced(client.clone(), "kube-public");
    let data = maps.get(NAME).await?.data.unwrap_or_default();
    let kubeconfig = data
        .get("kubeconfig")
        .ok_or("cluster-info has no kubeconfig")?;
    let (id, secret) = token
        .split_once('.')
        .ok_or("the bootstrap token has no ID")?;
    let key = format!("jws-kubeconfig-{id}");
    let patch = Patch::Merge(json!({ "data": { key: signature(kubeconfig, id, secret) } }));
    maps.patch(NAME, &PatchParams::default(), &patch).await?;
    Ok(())
}

/// Computes a detached JWS, as specified in
/// <https://kubernetes.io/docs/reference/access-authn-authz/bootstrap-tokens/#configmap-signing>.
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
    fn signature_matches_the_kubernetes_test_vector() {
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
