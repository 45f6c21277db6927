//! The only two kinds of request that an inspection sends: lists and dry runs.

use std::error::Error;
use std::fmt::{self, Debug};
use std::time::Duration;

use futures::future::select_ok;
use kube::api::{Api, ListParams, PostParams};
use kube::core::Request;
use kube::{Client, Resource};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::{sleep, timeout};

/// How long one API server is asked alone, before the next one is asked too.
const HEAD_START: Duration = Duration::from_millis(300);
/// The number of objects per page, as in kubectl.
const PAGE_SIZE: u32 = 500;

/// The reason why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// An API server answered with an error.
    #[error("{message}")]
    Status {
        /// The HTTP status code.
        code: u16,
        /// The server's explanation.
        message: String,
    },
    /// The connection failed for this reason.
    #[error("cannot reach the API: {0}")]
    Connection(String),
    /// No API server answered in time.
    #[error("no API server answered in time")]
    Timeout,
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

/// Clients for the API servers of one cluster. The first answer counts, so a fault may affect any of
/// them.
pub struct ApiServers {
    clients: Vec<Client>,
    timeout: Duration,
}

impl Debug for ApiServers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiServers").finish_non_exhaustive()
    }
}

impl ApiServers {
    /// Asks `clients` in this order, and waits at most `timeout` for each answer.
    pub fn new(clients: Vec<Client>, timeout: Duration) -> Self {
        Self { clients, timeout }
    }

    /// Lists the objects in all namespaces that match a field selector. If etcd has no quorum, they
    /// come from the cache of an API server, and may be out of date.
    ///
    /// # Errors
    /// Fails unless the list is complete.
    pub async fn list<K>(&self, fields: &str) -> Result<Vec<K>, ApiError>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        let all = ListParams::default().fields(fields);
        match self.pages(all.clone().limit(PAGE_SIZE)).await {
            result @ (Ok(_) | Err(ApiError::Status { code: 400..500, .. })) => result,
            // The cache ignores page sizes, so it is only the fallback.
            Err(_) => self.pages(all.match_any()).await,
        }
    }

    async fn pages<K>(&self, mut parameters: ListParams) -> Result<Vec<K>, ApiError>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        let mut objects = Vec::new();
        loop {
            let current = &parameters;
            let request = |client| async move { Api::<K>::all(client).list(current).await };
            let page = self.ask(request).await?;
            objects.extend(page.items);
            parameters.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if parameters.continue_token.is_none() {
                return Ok(objects);
            }
        }
    }

    /// Asks the API what it would answer if this object were created. Nothing is stored.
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
        self.ask(request).await
    }

    async fn ask<T, F>(&self, request: impl Fn(Client) -> F) -> Result<T, ApiError>
    where
        F: Future<Output = kube::Result<T>>,
    {
        if self.clients.is_empty() {
            return Err(ApiError::Connection("there are no credentials".to_owned()));
        }
        let attempts = (0..).zip(&self.clients).map(|(index, client)| {
            let answer = request(client.clone());
            Box::pin(async move {
                sleep(HEAD_START * index).await;
                answer.await
            })
        });
        let first = timeout(self.timeout, select_ok(attempts)).await;
        let (answer, _) = first.map_err(|_| ApiError::Timeout)??;
        Ok(answer)
    }
}
