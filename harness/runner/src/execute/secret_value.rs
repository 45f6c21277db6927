//! Reads the values that clients take from Secrets.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use quorate_engine::failure::{Result, run_error};
use quorate_model::SecretKey;
use quorate_model::problem::Problem;
use quorate_model::record::Span;

/// The delay between API retries.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Waits for the Secret to exist, and returns the value, which is masked from now on.
pub(super) async fn read(api: &Client, of: &SecretKey, span: &Span) -> Result<String> {
    let secrets: Api<Secret> = Api::namespaced(api.clone(), &of.namespace);
    let data = await_object(secrets, &of.name, span).await.data;
    let data = data.unwrap_or_default();
    let value = data.get(&of.key).ok_or_else(|| {
        let keys: Vec<&str> = data.keys().map(String::as_str).collect();
        run_error(Problem::new(
            format!("the Secret {} has no key `{}`", of.name, of.key),
            format!("set `key` to one of its keys: {}", keys.join(", ")),
        ))
    })?;
    let value = String::from_utf8_lossy(&value.0).into_owned();
    quorate_model::secret::remember(&value);
    Ok(value)
}

/// Waits for an object to exist. An operator may not have created it yet.
pub(super) async fn await_object<K>(api: Api<K>, name: &str, span: &Span) -> K
where
    K: Clone + serde::de::DeserializeOwned + std::fmt::Debug,
{
    loop {
        match api.get(name).await {
            Ok(object) => return object,
            Err(kube::Error::Api(status)) => span.progress(status.message),
            Err(error) => span.progress(error.to_string()),
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
