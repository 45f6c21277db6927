//! Learns the secrets of a cluster that Quorate has built, so that they are masked in the evidence.
//! Operators, charts and earlier runs create Secrets that no file of this run names.

use k8s_openapi::api::core::v1::Secret;
use quorate_model::secret;
use quorate_observe::probe::NAMESPACE;

use super::testbed::Testbed;

/// These have only secrets that their shape gives away, or copies of other Secrets.
const IGNORED_TYPES: [&str; 2] = ["kubernetes.io/service-account-token", "helm.sh/release.v1"];

/// Operators put these beside a password. Reports need them.
const PUBLIC_KEYS: [&str; 5] = ["host", "port", "dbname", "user", "username"];

/// Remembers the values of all Secrets. Returns whether it could read them.
pub(super) async fn learn(testbed: &Testbed) -> bool {
    if !testbed.fleet.is_built() {
        return false;
    }
    let Some(secrets) = testbed
        .list::<Secret>(&format!("metadata.namespace!={NAMESPACE}"))
        .await
    else {
        return false;
    };
    for Secret { type_, data, .. } in secrets {
        if type_.is_some_and(|it| IGNORED_TYPES.contains(&it.as_str())) {
            continue;
        }
        for (key, value) in data.into_iter().flatten() {
            if let Ok(text) = String::from_utf8(value.0)
                && !PUBLIC_KEYS.contains(&key.as_str())
            {
                secret::remember(&text);
                secret::learn(&text);
            }
        }
    }
    true
}
