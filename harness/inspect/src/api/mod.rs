//! Reads objects from the Kubernetes API.

pub(crate) mod objects;

use std::fmt::{self, Debug};
use std::time::Duration;

use futures::future::select_ok;
use kube::api::{Api, ListParams};
use kube::{Client, Resource};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};

/// How long one API server is asked alone, before the next one is asked too.
const HEAD_START: Duration = Duration::from_millis(300);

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

    /// Lists the objects that match a field selector. If etcd has no quorum, they come from the cache
    /// of an API server, and may be out of date. The error is the reason, for display.
    pub async fn list<K>(&self, fields: &str) -> Result<Vec<K>, String>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        let current = ListParams::default().fields(fields);
        for parameters in [current.clone(), current.match_any()] {
            let each = (0..).zip(&self.clients).map(|(index, client)| {
                let parameters = &parameters;
                Box::pin(async move {
                    sleep(HEAD_START * index).await;
                    Api::<K>::all(client.clone()).list(parameters).await
                })
            });
            if !self.clients.is_empty()
                && let Ok(Ok((list, _))) = timeout(self.timeout, select_ok(each)).await
            {
                return Ok(list.items);
            }
        }
        Err("no API server answered".to_owned())
    }
}
