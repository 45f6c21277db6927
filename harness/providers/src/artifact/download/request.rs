//! Sends requests with the proxy and the certificates of this host, and tells apart a site that this
//! host cannot use from one that fails just now.

use std::io::ErrorKind;
use std::sync::LazyLock;
use std::time::Duration;

use quorate_model::url::is_safe;
use tokio_util::sync::CancellationToken;
use ureq::http::StatusCode;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::typestate::WithoutBody;
use ureq::{Agent, Error, Proxy, RequestBuilder, Timeout};

use crate::artifact::error::{ArtifactError, Result};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for a site to send more data.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// The pauses between the attempts.
const PAUSES: [Duration; 2] = [Duration::from_millis(300), Duration::from_millis(1500)];

/// The authorities that this system trusts. If it has none, those of Mozilla.
static ROOTS: LazyLock<RootCerts> = LazyLock::new(|| {
    let roots = rustls_native_certs::load_native_certs().certs;
    if roots.is_empty() {
        return RootCerts::WebPki;
    }
    RootCerts::from(roots.iter().map(|it| Certificate::from_der(it).to_owned()))
});

/// An attempt that has failed.
#[derive(Debug)]
pub(super) enum Attempt {
    /// Another one may succeed.
    Repeatable(ArtifactError),
    Final(ArtifactError),
}

impl From<ArtifactError> for Attempt {
    fn from(error: ArtifactError) -> Self {
        Self::Final(error)
    }
}

/// Tries a few times. This blocks.
pub(super) fn with_retries<T>(
    cancel: &CancellationToken,
    attempt: impl Fn() -> Result<T, Attempt>,
) -> Result<T> {
    let mut pauses = PAUSES.into_iter().take_while(|_| !cancel.is_cancelled());
    loop {
        match attempt() {
            Ok(value) => return Ok(value),
            Err(Attempt::Final(error)) => return Err(error),
            Err(Attempt::Repeatable(error)) => std::thread::sleep(pauses.next().ok_or(error)?),
        }
    }
}

pub(super) fn get(url: &str) -> RequestBuilder<WithoutBody> {
    quorate_connector::choose_crypto_provider();
    let config = Agent::config_builder()
        .http_status_as_error(false)
        .timeout_connect(Some(CONNECT_TIMEOUT))
        .timeout_per_read(Some(READ_TIMEOUT))
        .timeout_recv_response(Some(READ_TIMEOUT))
        .tls_config(TlsConfig::builder().root_certs(ROOTS.clone()).build())
        .proxy(Proxy::try_from_env().filter(|_| !is_plain_and_here(url)))
        // This also applies to redirects: programs from these sites run on this host.
        .https_only(!is_plain_and_here(url));
    Agent::from(config.build()).get(url)
}

fn is_plain_and_here(url: &str) -> bool {
    url.starts_with("http:") && is_safe(url)
}

/// What an answer without the file means.
pub(super) fn refused(url: &str, status: StatusCode) -> Attempt {
    let message = format!("{url}: {status}");
    match status.as_u16() {
        407 | 408 | 429 | 500.. => Attempt::Repeatable(ArtifactError::Temporary(message)),
        _ => Attempt::Final(ArtifactError::Unavailable(message)),
    }
}

/// What a request without an answer means.
pub(super) fn unanswered(url: &str, error: &Error) -> Attempt {
    use ArtifactError::{Temporary, Unavailable};

    let proxy = Proxy::try_from_env()
        .filter(|it| !is_plain_and_here(url) && !it.is_no_proxy(&url.parse().unwrap_or_default()));
    let way = proxy
        .as_ref()
        .map(|it| format!(" through the proxy {}:{}", it.host(), it.port()));
    let message = format!("cannot download {url}{}: {error}", way.unwrap_or_default());
    let text = error.to_string();
    match error {
        _ if text.contains("certificate") => Attempt::Final(Temporary(format!(
            "{message}. If your company has its own certificate authority, add it to this system, or name its file in SSL_CERT_FILE"
        ))),
        Error::ConnectProxyFailed(_) if text.contains("403") => {
            Attempt::Final(Unavailable(message))
        }
        Error::RequireHttpsOnly(_) | Error::BodyExceedsLimit(_) => {
            Attempt::Final(Unavailable(message))
        }
        _ if proxy.is_some() => Attempt::Repeatable(Temporary(message)),
        // The rest is how it looks on a host without internet.
        Error::HostNotFound | Error::Timeout(Timeout::Connect | Timeout::Resolve) => {
            Attempt::Repeatable(Unavailable(message))
        }
        _ if text.contains("not known") => Attempt::Final(Unavailable(message)),
        Error::Io(cause) if is_unreachable(cause) => Attempt::Repeatable(Unavailable(message)),
        _ => Attempt::Repeatable(Temporary(message)),
    }
}

fn is_unreachable(error: &std::io::Error) -> bool {
    use ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable, PermissionDenied};

    matches!(
        error.kind(),
        ConnectionRefused | HostUnreachable | NetworkUnreachable | PermissionDenied
    ) || error.to_string().contains("failed to lookup")
}
