//! Keeps a kubeconfig's token current for all clients of a run.
//!
//! A run creates clients all the time, and measures how long their requests take. A credential
//! plugin therefore runs in the background. Some plugins, such as kubelogin, replace a token only
//! once it has expired, so a request that is rejected at that moment is repeated with the new one.

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use futures::future::BoxFuture;
use http::header::AUTHORIZATION;
use http::{HeaderMap, Request, Response, StatusCode};
use jiff::Timestamp;
use kube::client::{Body, ConfigExt};
use kube::core::Status;
use kube::{Client, Config};
use quorate_connector::{Login, LoginHeaders, Replacement};
use quorate_model::problem::Problem;
use quorate_model::secret;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tower::{BoxError, Layer, ServiceExt, service_fn};

use crate::kubeconfig::with_token_from_file;

/// How often to ask kube for the token. It runs a plugin only in the minute before the plugin's
/// `expirationTimestamp`, and never again if there is none.
const INTERVAL: Duration = Duration::from_secs(2);
/// The shortest time between two attempts to renew a token.
const PAUSE: Duration = Duration::from_millis(250);
/// A token is due for renewal this long before it expires.
const DUE: Duration = Duration::from_secs(30);
/// How long a rejected request waits for the successor of a token that is due.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_secs(10);

/// A login that uses the `Authorization` header: a token, a token file, a plugin or a password.
#[derive(Debug, Clone)]
pub struct TokenLogin {
    latest: watch::Receiver<Renewal>,
    /// Signals that the API has rejected the token.
    rejected: Arc<Notify>,
    supplier: Option<Supplier>,
}

/// What supplies new tokens.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Supplier {
    File,
    Plugin,
}

#[derive(Debug)]
struct Renewal {
    headers: HeaderMap,
    /// Why the last attempt to replace `headers` failed, if it did.
    error: Option<String>,
}

/// Returns the headers that kube would send now.
type Headers = Box<dyn Fn() -> BoxFuture<'static, Result<HeaderMap, BoxError>> + Send + Sync>;

/// Runs the plugin, or reads the token file. Returns `None` for a client certificate.
async fn log_in(config: &Config) -> kube::Result<Option<Headers>> {
    let impersonation = config.extra_headers_layer()?;
    let config = with_token_from_file(config.clone())?;
    let authorization = tokio::task::spawn_blocking(move || config.auth_layer()).await;
    let Some(authorization) = authorization.map_err(|it| kube::Error::Service(it.into()))?? else {
        return Ok(None);
    };
    // kube offers its login only as middleware, so pass an empty request through it.
    Ok(Some(Box::new(move || {
        let echo = service_fn(|request: Request<Body>| async move {
            Ok::<_, BoxError>(Response::new(request.into_parts().0.headers))
        });
        let service = authorization.layer(impersonation.layer(echo));
        let echoed: BoxFuture<'static, Result<Response<HeaderMap>, BoxError>> =
            Box::pin(service.oneshot(Request::new(Body::empty())));
        Box::pin(async { Ok(echoed.await?.into_body()) })
    })))
}

/// Renews the token until nobody listens.
async fn renew(
    config: Config,
    mut current: Headers,
    rejected: Arc<Notify>,
    sender: watch::Sender<Renewal>,
) {
    while !sender.is_closed() {
        sleep(PAUSE).await;
        let is_rejected = timeout(INTERVAL, rejected.notified()).await.is_ok();
        let is_due = is_due(&sender.borrow().headers) == Some(true);
        let renewed = async {
            if is_rejected || is_due || config.auth_info.token_file.is_some() {
                current = log_in(&config).await?.ok_or("the plugin gave no token")?;
            }
            current().await
        };
        let renewed = renewed.await;
        sender.send_modify(|latest| latest.update(renewed));
    }
}

impl TokenLogin {
    /// Logs in, and renews the token until the last clone is dropped. Returns `None` if `config`
    /// uses only a client certificate.
    pub(crate) async fn start(config: &Config) -> kube::Result<Option<Self>> {
        let user = &config.auth_info;
        let supplier = match (&user.token, &user.token_file, &user.exec) {
            (None, Some(_), _) => Some(Supplier::File),
            (None, None, Some(_)) => Some(Supplier::Plugin),
            _ => None,
        };
        let Some(current) = log_in(config).await? else {
            return Ok(None);
        };
        let headers = current().await.map_err(kube::Error::Service)?;
        mask(&headers);
        let (sender, latest) = watch::channel(Renewal {
            headers,
            error: None,
        });
        let rejected = Arc::default();
        if supplier.is_some() {
            tokio::spawn(renew(
                config.clone(),
                current,
                Arc::clone(&rejected),
                sender,
            ));
        }
        Ok(Some(Self {
            latest,
            rejected,
            supplier,
        }))
    }

    pub(crate) fn shared(&self) -> LoginHeaders {
        Arc::new(self.clone())
    }

    /// Returns true if a plugin or a file supplies new tokens.
    pub fn is_renewable(&self) -> bool {
        self.supplier.is_some()
    }

    /// Returns true if the token is due, and no successor can be expected. A plugin that still
    /// works may be waiting for the token to expire.
    pub fn is_overdue(&self) -> bool {
        let latest = self.latest.borrow();
        is_due(&latest.headers) == Some(true)
            && (self.supplier != Some(Supplier::Plugin) || latest.error.is_some())
    }

    /// Returns why the token could not be renewed, if the last attempt failed.
    pub fn renewal_error(&self) -> Option<String> {
        self.latest.borrow().error.clone()
    }

    /// Returns when the current token expires, if it is a JSON Web Token that says so.
    pub fn expiry(&self) -> Option<Timestamp> {
        expiry(&self.latest.borrow().headers)
    }
}

impl Login for TokenLogin {
    fn headers(&self) -> HeaderMap {
        self.latest.borrow().headers.clone()
    }

    fn replacement(&self, rejected: HeaderMap) -> Replacement {
        let mut login = self.clone();
        // If the API rejects a token that is far from its expiry, that is the API's failure.
        let may_have_expired = self.is_renewable() && is_due(&rejected) != Some(false);
        let successor = async move {
            while login.latest.borrow_and_update().headers == rejected {
                if !may_have_expired {
                    return None;
                }
                login.rejected.notify_one();
                login.latest.changed().await.ok()?;
            }
            Some(login.headers())
        };
        Box::pin(async { timeout(SUCCESSOR_TIMEOUT, successor).await.ok()? })
    }
}

/// Returns a client that sends the requests of `inner` with the headers of `login`.
pub(crate) fn client(inner: Client, login: LoginHeaders) -> Client {
    let namespace = inner.default_namespace().to_owned();
    let service = service_fn(move |request: Request<Body>| {
        let (inner, login) = (inner.clone(), Arc::clone(&login));
        async move {
            let (head, body) = request.into_parts();
            let request = |body, headers| {
                let mut request = Request::from_parts(head.clone(), body);
                request.headers_mut().extend::<HeaderMap>(headers);
                request
            };
            let (copy, headers) = (body.try_clone(), login.headers());
            let response = inner.send(request(body, headers.clone())).await?;
            if response.status() == StatusCode::UNAUTHORIZED
                && let Some(body) = copy
                && let Some(renewed) = login.replacement(headers).await
            {
                return inner.send(request(body, renewed)).await;
            }
            Ok(response)
        }
    });
    Client::new(service, namespace)
}

impl Renewal {
    /// Keeps the old token after an error, because it stays valid for a while.
    fn update(&mut self, renewed: Result<HeaderMap, BoxError>) {
        self.error = renewed.as_ref().err().map(ToString::to_string);
        if let Ok(headers) = renewed
            && headers != self.headers
        {
            mask(&headers);
            self.headers = headers;
        }
    }
}

/// Returns true if the API does not recognize the credentials, as opposed to denying a permission.
pub fn is_rejection(status: &Status) -> bool {
    status.code == 401 || status.message.contains("system:anonymous")
}

/// Describes credentials that the API does not recognize.
pub fn rejected(reason: &str) -> Problem {
    Problem::new(
        format!("the API rejects this kubeconfig: {reason}"),
        "log in again if its token or certificate has expired, or set `kubeconfig` in the cluster file",
    )
}

fn expiry(headers: &HeaderMap) -> Option<Timestamp> {
    let claims = token(headers)?.split('.').nth(1)?;
    let claims = BASE64_URL_SAFE_NO_PAD.decode(claims).ok()?;
    let claims: serde_json::Value = serde_json::from_slice(&claims).ok()?;
    Timestamp::from_second(claims["exp"].as_i64()?).ok()
}

/// Returns `None` if the token does not say when it expires.
fn is_due(headers: &HeaderMap) -> Option<bool> {
    expiry(headers).map(|expiry| Timestamp::now() + DUE > expiry)
}

fn token(headers: &HeaderMap) -> Option<&str> {
    let (_, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    Some(token)
}

fn mask(headers: &HeaderMap) {
    token(headers).into_iter().for_each(secret::remember);
}

#[cfg(test)]
mod tests;
