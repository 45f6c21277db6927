//! Sends list and dry-run requests, the only API requests that an inspection makes.

use std::collections::BTreeSet;
use std::error::Error;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::future::select_ok;
use k8s_openapi::Resource as _;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{ApiResource, DynamicObject};
use kube::api::{GetParams, ListMeta, ListParams, PostParams};
use kube::client::Body;
use kube::core::{Request, Status};
use kube::{Client, Resource};
use quorate_model::gap::Gap;
use quorate_model::snapshot::Unchecked;
use quorate_model::text::abbreviated;
use quorate_remote::access::decode_object;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::Instant;
use tokio::time::{sleep, timeout};

use super::dump::Dump;

/// The delay before a request is also sent to the next API server.
const HEAD_START: Duration = Duration::from_millis(300);

/// The delay before the first retry, unless the server asks for another. It doubles each time.
const FIRST_RETRY: Duration = Duration::from_millis(250);
/// The most retries of one request, if the server does not say when to retry.
const MAX_RETRIES: u32 = 4;
/// The most retries of one request that the server asks for, as in client-go.
const MAX_INVITED_RETRIES: u32 = 10;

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
        /// How long the server asks clients to wait before they retry.
        retry_after: Option<Duration>,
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

impl ApiError {
    /// Returns the gap that this error leaves if it ends the list of `kind`.
    pub(super) fn gap(&self, kind: &ApiResource) -> Gap {
        let name = resource_name(kind);
        let mut reason = self.to_string();
        let fix = match self {
            Self::Status { code: 403, .. } => {
                // The server's message names the kind, which would prevent grouping by reason.
                "no permission to list them".clone_into(&mut reason);
                "grant the verb `list` on these resources in a ClusterRole, as examples/check/role.yaml does".to_owned()
            }
            Self::Connection(cause) if cause.contains("peer certificate") => {
                "set the kubeconfig's `certificate-authority` to the CA that signed the API server's certificate, not to that certificate itself".to_owned()
            }
            _ => "check that `kubectl get` can list them, and try again".to_owned(),
        };
        Gap::new(format!("list:{name}"), &name, reason, fix)
    }
}

/// Returns the name by which kubectl knows a kind, such as `ingresses.networking.k8s.io`.
fn resource_name(kind: &ApiResource) -> String {
    let name = format!("{}.{}", kind.plural, kind.group);
    name.trim_end_matches('.').to_owned()
}

/// Returns the number of objects per page. kubectl always asks for 500, but a page is in memory all
/// at once, and ConfigMaps often hold files of up to 1 MiB.
fn page_size(kind: &ApiResource) -> u32 {
    if kind.kind == ConfigMap::KIND {
        100
    } else {
        500
    }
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
            let seconds = status
                .details
                .as_ref()
                .map(|details| details.retry_after_seconds);
            let seconds = seconds.filter(|seconds| *seconds > 0);
            return Self::Status {
                retry_after: seconds.map(|seconds| Duration::from_secs(seconds.into())),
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
    /// The longest time for which one request is retried at the server's invitation.
    patience: Duration,
    skipped: Mutex<Vec<Gap>>,
    /// The kinds that were listed, and of which the dump has no object.
    absent: Mutex<BTreeSet<String>>,
    /// The objects to list instead of asking a server.
    dump: Option<Dump>,
}

impl ApiServers {
    /// Creates a set that tries `clients` in order. `timeout` applies to each request.
    pub fn new(clients: Vec<Client>, timeout: Duration) -> Self {
        Self {
            clients,
            timeout,
            patience: timeout,
            skipped: Mutex::default(),
            absent: Mutex::default(),
            dump: None,
        }
    }

    /// Follows `Retry-After` for up to `patience` per request, instead of only until the timeout.
    #[must_use]
    pub fn with_patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Creates a set that lists the objects of a dump.
    pub fn of_dump(dump: Dump) -> Self {
        Self {
            dump: Some(dump),
            ..Self::new(Vec::new(), Duration::ZERO)
        }
    }

    pub(crate) fn dump(&self) -> Option<&Dump> {
        self.dump.as_ref()
    }

    /// Names the kinds of which the dump has no object. kubectl writes the same for a kind that it
    /// may not list as for one that the cluster does not use.
    pub(crate) fn absent_kinds(&self) -> Option<Unchecked> {
        let absent = self.absent.lock().unwrap_or_else(PoisonError::into_inner);
        let kinds = Vec::from_iter(absent.iter().map(String::as_str));
        (!kinds.is_empty()).then(|| Unchecked::new(kinds.join(", "), "the dump has none"))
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
        reduce: impl FnMut(K) -> T,
    ) -> Result<Vec<T>, ApiError> {
        self.list_kind(&ApiResource::erase::<K>(&()), fields, reduce)
            .await
    }

    /// Like [`list_reduced`](Self::list_reduced), for a kind that is known only at run time.
    pub(super) async fn list_kind<K: Resource + DeserializeOwned, T>(
        &self,
        kind: &ApiResource,
        fields: &str,
        mut reduce: impl FnMut(K) -> T,
    ) -> Result<Vec<T>, ApiError> {
        if let Some(dump) = &self.dump {
            let mut objects = Vec::new();
            let listed = dump.list(kind, fields).unwrap_or_else(|| {
                let mut absent = self.absent.lock().unwrap_or_else(PoisonError::into_inner);
                absent.insert(kind.plural.clone());
                Vec::new()
            });
            for items in listed.chunks(page_size(kind) as usize) {
                let page = format!(r#"{{"metadata":{{}},"items":[{}]}}"#, items.join(","));
                objects.extend(
                    self.decode(kind, &page)?
                        .items
                        .into_iter()
                        .flatten()
                        .map(trim)
                        .map(&mut reduce),
                );
            }
            return Ok(objects);
        }
        let all = ListParams::default().fields(fields);
        match self
            .pages(kind, all.clone().limit(page_size(kind)), &mut reduce)
            .await
        {
            // The token for the next page has expired. Like kubectl, start again without pages.
            Err(ApiError::Status { code: 410, .. }) => self.pages(kind, all, &mut reduce).await,
            result @ (Ok(_) | Err(ApiError::Status { code: 400..500, .. })) => result,
            // The watch cache ignores page sizes, so use it only as a fallback.
            Err(_) => self.pages(kind, all.match_any(), &mut reduce).await,
        }
    }

    /// Like [`list_kind`](Self::list_kind), but tries the group's other versions if the cluster
    /// does not serve the kind's own. Returns no objects if the kind is not installed.
    pub(super) async fn list_custom<K: Resource + DeserializeOwned>(
        &self,
        kind: &ApiResource,
    ) -> Result<Vec<K>, ApiError> {
        if let Some(dump) = &self.dump
            && !dump.serves(&kind.group)
            && dump.list(kind, "").is_none()
        {
            return Ok(Vec::new());
        }
        if let Some(objects) = self.list_if_served(kind).await? {
            return Ok(objects);
        }
        for version in self.versions(&kind.group).await? {
            let other = ApiResource {
                api_version: format!("{}/{version}", kind.group),
                version,
                ..kind.clone()
            };
            if other != *kind
                && let Some(objects) = self.list_if_served(&other).await?
            {
                return Ok(objects);
            }
        }
        Ok(Vec::new())
    }

    async fn list_if_served<K: Resource + DeserializeOwned>(
        &self,
        kind: &ApiResource,
    ) -> Result<Option<Vec<K>>, ApiError> {
        match self.list_kind(kind, "", |object| object).await {
            Err(ApiError::Status { code: 404, .. }) => Ok(None),
            // The API checks permissions first, so it also forbids kinds that do not exist.
            Err(ApiError::Status { code: 403, .. }) if self.lacks(kind).await => Ok(None),
            listed => listed.map(Some),
        }
    }

    /// Returns the versions in which the cluster serves an API group.
    async fn versions(&self, group: &str) -> Result<Vec<String>, ApiError> {
        let request = |client: Client| async move {
            let request = Request::new("/apis").get(group, &GetParams::default());
            fetch_json(&client, request.map_err(kube::Error::BuildRequest)?).await
        };
        match self.send(request).await {
            Ok(group) => Ok(Vec::from_iter(
                super::items(&group["versions"]).map(|it| super::text(&it["version"])),
            )),
            Err(ApiError::Status { code: 404, .. }) => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    /// Returns true if discovery, which every user may read, shows that a kind is not installed.
    async fn lacks(&self, kind: &ApiResource) -> bool {
        let request = |client: Client| async move {
            Ok(client.list_api_group_resources(&kind.api_version).await?)
        };
        match self.send(request).await {
            Ok(group) => {
                let mut resources = group.resources.iter();
                !group.resources.is_empty() && resources.all(|other| other.name != kind.plural)
            }
            Err(error) => matches!(error, ApiError::Status { code: 404, .. }),
        }
    }

    async fn pages<K: Resource + DeserializeOwned, T>(
        &self,
        kind: &ApiResource,
        mut parameters: ListParams,
        reduce: &mut impl FnMut(K) -> T,
    ) -> Result<Vec<T>, ApiError> {
        let mut objects = Vec::new();
        loop {
            let current = &parameters;
            let request = |client: Client| async move {
                let path = Request::new(DynamicObject::url_path(kind, None));
                let request = if K::metadata_api() {
                    path.list_metadata(current)
                } else {
                    path.list(current)
                };
                let request = request.map_err(kube::Error::BuildRequest)?;
                fetch(&client, request).await
            };
            let page = self.decode::<K>(kind, &self.send(request).await?)?;
            objects.extend(page.items.into_iter().flatten().map(trim).map(&mut *reduce));
            parameters.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if parameters.continue_token.is_none() {
                return Ok(objects);
            }
        }
    }

    /// Decodes a page. If that fails, decodes its objects one by one, and notes the invalid ones.
    fn decode<K: DeserializeOwned>(
        &self,
        kind: &ApiResource,
        text: &str,
    ) -> Result<Page<K>, ApiError> {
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
        let what = format!("the {} {}", kind.plural, abbreviated(&invalid));
        let mut skipped = self.skipped.lock().unwrap_or_else(PoisonError::into_inner);
        skipped.push(Gap::new(
            format!("decode:{}", kind.plural),
            what,
            "cannot be decoded",
            "upgrade Quorate, or report the objects as a bug",
        ));
        Ok(Page {
            metadata: page.metadata,
            items: Some(items),
        })
    }

    /// Returns the objects that lists have skipped since the previous call.
    pub(crate) fn take_skipped(&self) -> Vec<Gap> {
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
            fetch_json(&client, request).await
        };
        self.send(request).await
    }

    /// Sends a request, and retries while the API is overloaded or reports an error of its own.
    async fn send<T, F>(&self, request: impl Fn(Client) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
    {
        let started = Instant::now();
        let mut retries = 0;
        loop {
            let response = self.send_hedged(&request).await;
            let Err(ApiError::Status {
                code: 429 | 500..600,
                retry_after,
                ..
            }) = &response
            else {
                return response;
            };
            let (delay, max_retries, limit) = match retry_after {
                Some(delay) => (*delay, MAX_INVITED_RETRIES, self.patience),
                None => (FIRST_RETRY * 2_u32.pow(retries), MAX_RETRIES, self.timeout),
            };
            if retries >= max_retries || started.elapsed() + delay > limit {
                return response;
            }
            sleep(delay).await;
            retries += 1;
        }
    }

    async fn send_hedged<T, F>(&self, request: impl Fn(Client) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = Result<T, ApiError>>,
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

/// Returns the body of a successful response. kube's own methods drop the `Retry-After` header.
async fn fetch(client: &Client, request: http::Request<Vec<u8>>) -> Result<String, ApiError> {
    let (head, body) = client.send(request.map(Body::from)).await?.into_parts();
    let body = body.collect_bytes().await?;
    let text = String::from_utf8(body.into()).map_err(kube::Error::FromUtf8)?;
    if !head.status.is_client_error() && !head.status.is_server_error() {
        return Ok(text);
    }
    let status = serde_json::from_str(&text).unwrap_or_else(|_| Status::failure(text.trim(), ""));
    let mut error = kube::Error::Api(status.with_code(head.status.as_u16()).boxed()).into();
    let header = head.headers.get(http::header::RETRY_AFTER);
    if let ApiError::Status { retry_after, .. } = &mut error
        && let Some(seconds) = header.and_then(|value| value.to_str().ok()?.parse::<u32>().ok())
    {
        *retry_after = Some(Duration::from_secs(seconds.into()));
    }
    Err(error)
}

async fn fetch_json(client: &Client, request: http::Request<Vec<u8>>) -> Result<Value, ApiError> {
    let body = fetch(client, request).await?;
    Ok(serde_json::from_str(&body).map_err(kube::Error::SerdeError)?)
}

/// Removes large fields that nothing reads.
fn trim<K: Resource>(mut object: K) -> K {
    object.meta_mut().managed_fields = None;
    if let Some(annotations) = &mut object.meta_mut().annotations {
        annotations.retain(|key, _| super::annotations::is_read(key));
    }
    object
}

/// Unwraps a list result. On failure, adds a gap and returns no objects.
pub(super) fn known<K: Resource<DynamicType = ()>>(
    list: Result<Vec<K>, ApiError>,
    gaps: &mut Vec<Gap>,
) -> Vec<K> {
    known_as::<K, K>(list, gaps)
}

/// Like [`known`], for a list of `K` that was reduced to another type.
pub(super) fn known_as<K: Resource<DynamicType = ()>, T>(
    list: Result<Vec<T>, ApiError>,
    gaps: &mut Vec<Gap>,
) -> Vec<T> {
    list.unwrap_or_else(|error| {
        gaps.push(error.gap(&ApiResource::erase::<K>(&())));
        Vec::new()
    })
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use k8s_openapi::api::core::v1::Namespace;
    use kube::ResourceExt;
    use serde_json::json;

    use super::*;

    /// Starts an API whose lists have one object, which is named after the request line.
    fn echoing_api() -> ApiServers {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
                let body =
                    json!({ "metadata": {}, "items": [{ "metadata": { "name": head[0] } }] });
                _ = write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{body}");
            }
        });
        let config = kube::Config::new(url.parse().unwrap());
        let client = quorate_remote::access::client_for(config).unwrap();
        ApiServers::new(vec![client], Duration::from_secs(60))
    }

    #[test]
    fn trim_keeps_the_annotations_that_rewrite_a_path() {
        let annotations = json!({ "haproxy.org/path-rewrite": "/purge", "example.com/notes": "" });
        let namespace: Namespace =
            serde_json::from_value(json!({ "metadata": { "annotations": annotations } })).unwrap();
        let kept = Vec::from_iter(trim(namespace).annotations().keys().cloned());
        assert_eq!(kept, ["haproxy.org/path-rewrite"]);
    }

    #[tokio::test]
    async fn only_config_maps_are_listed_in_small_pages() {
        let api = echoing_api();
        let request = api.list::<ConfigMap>("").await.unwrap()[0].name_any();
        assert!(request.contains("limit=100 "), "{request}");
        let request = api.list::<Namespace>("").await.unwrap()[0].name_any();
        assert!(request.contains("limit=500 "), "{request}");
    }
}
