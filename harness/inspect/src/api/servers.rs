//! Sends list and dry-run requests, the only API requests that an inspection makes.

use std::error::Error;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::future::select_ok;
use kube::api::{ListMeta, ListParams, PostParams};
use kube::core::Request;
use kube::{Client, Resource};
use quorate_diagnosis::predict::abbreviated;
use quorate_model::snapshot::Unknown;
use quorate_remote::access::decode_object;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::{sleep, timeout};

/// The delay before a request is also sent to the next API server.
const HEAD_START: Duration = Duration::from_millis(300);
/// The number of objects per page, as in kubectl.
const PAGE_SIZE: u32 = 500;

/// An error from a Kubernetes API request.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// The API server returned an error status.
    #[error("{message}")]
    Status {
        /// The HTTP status code.
        code: u16,
        /// The server's error message.
        message: String,
    },
    /// The connection failed. Contains the root cause.
    #[error("cannot reach the API: {0}")]
    Connection(String),
    /// No API server responded before the timeout.
    #[error("the API request timed out")]
    Timeout,
    /// The response to a list request has another format, such as a proxy's login page.
    #[error("the response is not a list of objects")]
    NotAList,
}

/// A kind of object that can be listed.
pub trait Listed: Resource<DynamicType = ()> + DeserializeOwned {}

impl<K: Resource<DynamicType = ()> + DeserializeOwned> Listed for K {}

#[derive(Deserialize)]
struct Page<K> {
    metadata: ListMeta,
    items: Option<Vec<K>>,
}

impl From<kube::Error> for ApiError {
    fn from(error: kube::Error) -> Self {
        if let kube::Error::Api(status) = error {
            return Self::Status {
                code: status.code,
                message: status.message,
            };
        }
        let mut cause: &dyn Error = &error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        Self::Connection(cause.to_string())
    }
}

/// Clients for a cluster's API servers. The first successful response wins, so requests keep
/// working while some servers are down.
pub struct ApiServers {
    clients: Vec<Client>,
    timeout: Duration,
    skipped: Mutex<Vec<Unknown>>,
}

impl ApiServers {
    /// Creates a set that tries `clients` in order. `timeout` applies to each request.
    pub fn new(clients: Vec<Client>, timeout: Duration) -> Self {
        Self {
            clients,
            timeout,
            skipped: Mutex::default(),
        }
    }

    /// Lists the objects in all namespaces that match a field selector. If etcd has lost quorum,
    /// the objects come from an API server's cache and may be stale. Objects that cannot be decoded
    /// are skipped.
    ///
    /// # Errors
    /// Fails if any page cannot be read. A partial list is never returned.
    pub async fn list<K: Listed>(&self, fields: &str) -> Result<Vec<K>, ApiError> {
        self.list_reduced(fields, |object| object).await
    }

    /// Like [`list`](Self::list), but passes each page through `reduce` before reading the next.
    pub(super) async fn list_reduced<K: Listed, T>(
        &self,
        fields: &str,
        mut reduce: impl FnMut(K) -> T,
    ) -> Result<Vec<T>, ApiError> {
        let all = ListParams::default().fields(fields);
        match self.pages(all.clone().limit(PAGE_SIZE), &mut reduce).await {
            result @ (Ok(_) | Err(ApiError::Status { code: 400..500, .. })) => result,
            // The watch cache ignores page sizes, so use it only as a fallback.
            Err(_) => self.pages(all.match_any(), &mut reduce).await,
        }
    }

    async fn pages<K: Listed, T>(
        &self,
        mut parameters: ListParams,
        reduce: &mut impl FnMut(K) -> T,
    ) -> Result<Vec<T>, ApiError> {
        let mut objects = Vec::new();
        loop {
            let current = &parameters;
            let request = |client: Client| async move {
                let path = Request::new(K::url_path(&(), None));
                let request = if K::metadata_api() {
                    path.list_metadata(current)
                } else {
                    path.list(current)
                };
                let request = request.map_err(kube::Error::BuildRequest)?;
                client.request_text(request).await
            };
            let page = self.decode::<K>(&self.send_hedged(request).await?)?;
            for mut object in page.items.unwrap_or_default() {
                // These fields are large, and nothing reads them.
                object.meta_mut().managed_fields = None;
                object.meta_mut().annotations = None;
                objects.push(reduce(object));
            }
            parameters.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if parameters.continue_token.is_none() {
                return Ok(objects);
            }
        }
    }

    /// Decodes a page. If that fails, decodes its objects one by one, and notes the invalid ones.
    fn decode<K: Listed>(&self, text: &str) -> Result<Page<K>, ApiError> {
        if let Ok(page) = serde_json::from_str(text) {
            return Ok(page);
        }
        let page: Page<Value> = serde_json::from_str(text).map_err(|_| ApiError::NotAList)?;
        let mut items = Vec::new();
        let mut invalid = Vec::new();
        for item in page.items.iter().flatten() {
            match decode_object(item) {
                Ok(object) => items.push(object),
                // The error may quote a secret value.
                Err(_) => invalid.push(super::text(&item["metadata"]["name"])),
            }
        }
        let what = format!("the {} {}", K::plural(&()), abbreviated(&invalid));
        let mut skipped = self.skipped.lock().unwrap_or_else(PoisonError::into_inner);
        skipped.push(Unknown::new(what, "cannot be decoded"));
        Ok(Page {
            metadata: page.metadata,
            items: Some(items),
        })
    }

    /// Returns the objects that lists have skipped since the previous call.
    pub(crate) fn take_skipped(&self) -> Vec<Unknown> {
        std::mem::take(&mut self.skipped.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Submits `object` with `dryRun=All` and returns the response. Nothing is persisted.
    pub(super) async fn dry_run<K: Resource<DynamicType = ()>>(
        &self,
        namespace: Option<&str>,
        object: &Value,
    ) -> Result<Value, ApiError> {
        let request = |client: Client| async move {
            let parameters = PostParams {
                dry_run: true,
                field_manager: None,
            };
            let request = Request::new(K::url_path(&(), namespace))
                .create(&parameters, object.to_string().into_bytes())
                .map_err(kube::Error::BuildRequest)?;
            client.request::<Value>(request).await
        };
        self.send_hedged(request).await
    }

    async fn send_hedged<T, F>(&self, request: impl Fn(Client) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = kube::Result<T>>,
    {
        if self.clients.is_empty() {
            return Err(ApiError::Connection(
                "no credentials are available".to_owned(),
            ));
        }
        let attempts = (0..).zip(&self.clients).map(|(index, client)| {
            let response = request(client.clone());
            Box::pin(async move {
                sleep(HEAD_START * index).await;
                response.await
            })
        });
        let first = timeout(self.timeout, select_ok(attempts)).await;
        let (response, _) = first.map_err(|_| ApiError::Timeout)??;
        Ok(response)
    }
}
