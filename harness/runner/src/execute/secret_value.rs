//! Reads the values that clients take from Secrets.

use std::time::Duration;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, Resource};
use quorate_engine::failure::{Result, run_error};
use quorate_model::SecretKey;
use quorate_model::problem::Problem;
use quorate_model::record::Span;

/// The delay between API retries.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// How often a denied request is repeated, because a new permission takes a moment to apply.
const MAX_DENIALS: usize = 4;

/// Waits for the Secret to exist, and returns the value, which is masked from now on.
pub(super) async fn read(api: &Client, of: &SecretKey, span: &Span) -> Result<String> {
    let secrets: Api<Secret> = Api::namespaced(api.clone(), &of.namespace);
    let data = await_object(secrets, &of.name, span).await?.data;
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
pub(super) async fn await_object<K>(api: Api<K>, name: &str, span: &Span) -> Result<K>
where
    K: Resource<DynamicType = ()> + Clone + serde::de::DeserializeOwned + std::fmt::Debug,
{
    let mut denials = 0;
    loop {
        match api.get(name).await {
            Ok(object) => return Ok(object),
            Err(kube::Error::Api(status)) if status.code == 403 && denials == MAX_DENIALS => {
                let (kind, namespace) = (K::plural(&()), api.namespace().unwrap_or_default());
                let fix = format!(
                    "run `kubectl --namespace {namespace} create role quorate-{name} --verb get \
                     --resource {kind} --resource-name {name}`, and bind that role to Quorate's login"
                );
                return Err(run_error(Problem::new(status.message, fix)));
            }
            Err(kube::Error::Api(status)) => {
                denials += usize::from(status.code == 403);
                span.progress(status.message);
            }
            Err(error) => span.progress(error.to_string()),
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::event::Phase;
    use quorate_model::record::Recorder;
    use serde_json::json;

    use super::*;

    /// Reads a Secret that the API serves only after answering `code` for ten seconds.
    async fn read_after(code: u16) -> Result<Secret> {
        let ready = tokio::time::Instant::now() + Duration::from_secs(10);
        let api = tower::service_fn(move |_| {
            let code = if ready.elapsed().is_zero() { code } else { 200 };
            let body = json!({ "metadata": {}, "code": code, "message": "no" }).to_string();
            std::future::ready(http::Response::builder().status(code).body(body))
        });
        let secrets = Api::namespaced(Client::new(api, "default"), "shop");
        let span = Recorder::unwritten().span(Phase::BringUp, "read");
        await_object(secrets, "db", &span).await
    }

    #[tokio::test(start_paused = true)]
    async fn missing_secret_is_awaited_but_a_forbidden_one_is_an_error() {
        read_after(404).await.unwrap();
        let reason = read_after(403).await.unwrap_err().reason();
        let grant = "--namespace shop create role quorate-db --verb get --resource secrets";
        assert!(reason.contains(grant), "{reason}");
    }
}
