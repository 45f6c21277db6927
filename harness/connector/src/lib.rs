//! Low-level HTTP and TLS connections to API servers and etcd members.
//!
//! The `kube` client pools connections and hides the server certificate. Observers need fresh
//! connections to see what a new client would see, and they need the certificate to identify the
//! server behind the load balancer.
//!
//! A run spends most of its CPU time here. This is a separate crate so that it can be optimized
//! even in development builds.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, HOST, USER_AGENT};
use http::request::Builder;
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use quorate_model::timeouts::timeout_multiplier;
use rustls::client::{Resumption, verify_server_name};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode;

/// Installs ring as the rustls crypto provider, unless one is already installed. Without an
/// explicit provider, rustls panics if another dependency also enables aws-lc.
pub fn choose_crypto_provider() {
    let _ = crypto_provider().install_default();
}

#[expect(
    deprecated,
    reason = "rustls prefers aws-lc, which takes a minute to compile"
)]
fn crypto_provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// A complete response body with its trailers.
pub type Collected = http_body_util::Collected<Bytes>;

/// The timeout for opening a TCP connection, before the timeout multiplier is applied.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The idle time after which Kubernetes clients send an HTTP/2 ping. See
/// `staging/src/k8s.io/apimachinery/pkg/util/net/http.go` in Kubernetes.
const PING_AFTER: Duration = Duration::from_secs(30);
/// The time that Kubernetes clients wait for a ping response before closing the connection.
const PING_TIMEOUT: Duration = Duration::from_secs(15);

/// An error that prevented a request from getting a usable response.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The TCP connection was refused or failed.
    #[error("cannot connect: {0}")]
    Connect(#[source] std::io::Error),
    /// The TCP connection timed out.
    #[error("connection timed out after {0:?}")]
    ConnectTimeout(Duration),
    /// The TLS handshake failed.
    #[error("TLS handshake failed: {0}")]
    Tls(std::io::Error),
    /// The server's certificate is missing or cannot be parsed.
    #[error("the server certificate is missing or unreadable")]
    NoCertificate,
    /// The connection closed, or the response was not valid HTTP.
    #[error(transparent)]
    Http(#[from] hyper::Error),
    /// The request is invalid.
    #[error(transparent)]
    Request(#[from] http::Error),
    /// A gRPC call failed.
    #[error("gRPC: {0}")]
    Grpc(String),
    /// The server responded with an error status.
    #[error("HTTP status {0}")]
    Status(u16),
    /// The response's body lacks the expected text.
    #[error("the response with status {0} does not contain `{1}`")]
    MissingText(u16, String),
    /// The response is not the expected JSON.
    #[error("invalid response: {0}")]
    Json(#[from] serde_json::Error),
}

impl RequestError {
    /// Returns true if the server is at fault: it returned a 5xx status, or its certificate has
    /// expired.
    pub fn is_server_error(&self) -> bool {
        matches!(self, Self::Status(500..)) || self.expired().is_some()
    }

    /// Returns true if the server's certificate was rejected.
    pub fn is_untrusted(&self) -> bool {
        let Self::Tls(error) = self else { return false };
        let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
        matches!(cause, Some(rustls::Error::InvalidCertificate(_)))
    }

    /// Returns the expiry time in Unix seconds, if the server's certificate was rejected as
    /// expired.
    fn expired(&self) -> Option<u64> {
        let Self::Tls(error) = self else { return None };
        match error.get_ref()?.downcast_ref()? {
            rustls::Error::InvalidCertificate(CertificateError::ExpiredContext {
                not_after,
                ..
            }) => Some(not_after.as_secs()),
            _ => None,
        }
    }
}

/// A transport-level connection, before any TLS handshake.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// A future that resolves to a new connection.
pub type Opening = Pin<Box<dyn Future<Output = std::io::Result<Box<dyn Stream>>> + Send>>;

/// Opens a connection to a host and a port.
type Tunnel = Arc<dyn Fn(&str, u16) -> Opening + Send + Sync>;

/// A login whose headers can change during a run, such as a token that is renewed.
pub trait Login: Send + Sync {
    /// Returns the current headers.
    fn headers(&self) -> HeaderMap;

    /// Returns other headers for a request that got a 401, if the `rejected` ones have just expired.
    fn replacement(&self, rejected: HeaderMap) -> Replacement;
}

/// The future of [`Login::replacement`].
pub type Replacement = Pin<Box<dyn Future<Output = Option<HeaderMap>> + Send>>;

/// The login that all clients of a cluster share.
pub type LoginHeaders = Arc<dyn Login>;

/// What an API server needs in each GET request besides the client certificate.
#[derive(Clone, Default)]
struct ApiLogin {
    /// The path of the server's URL, which a proxy such as Rancher's uses to select the cluster.
    root: String,
    headers: Option<LoginHeaders>,
}

impl ApiLogin {
    fn path(&self, path: &str) -> String {
        format!("{}{path}", self.root)
    }

    fn headers(&self) -> HeaderMap {
        self.headers
            .as_ref()
            .map_or_default(|login| login.headers())
    }

    /// Returns the headers with which to repeat a request that was `sent` with others.
    async fn retry(&self, status: StatusCode, sent: HeaderMap) -> Option<HeaderMap> {
        let login = self.headers.as_ref();
        let login = login.filter(|_| status == StatusCode::UNAUTHORIZED)?;
        login.replacement(sent).await
    }
}

/// The error for an address without a valid host name.
#[derive(Debug, thiserror::Error)]
#[error("{0} is not a valid server address")]
pub struct InvalidAddress(String);

/// Opens connections to one server, or to a load balancer in front of several.
#[derive(Clone)]
pub struct Connector {
    host: String,
    port: u16,
    /// `None` for plain HTTP.
    tls: Option<Tls>,
    /// `None` for a direct TCP connection.
    tunnel: Option<Tunnel>,
    login: ApiLogin,
}

#[derive(Clone)]
struct Tls {
    http1: TlsConnector,
    http2: TlsConnector,
    server_name: ServerName<'static>,
}

/// An HTTP/1.1 connection, which closes when dropped.
pub struct HttpConnection {
    sender: SendRequest<Full<Bytes>>,
    authority: String,
    login: ApiLogin,
    certificate: Vec<u8>,
    task: JoinHandle<()>,
}

/// Sends all requests over one HTTP/2 connection, as kubelets and controllers do. Reconnects only
/// after the connection has failed.
pub struct ReusedConnection {
    connector: Connector,
    current: Mutex<Option<Http2Connection>>,
}

/// An HTTP/2 connection, which closes when the last clone is dropped.
#[derive(Clone)]
struct Http2Connection {
    sender: http2::SendRequest<Full<Bytes>>,
    certificate: Vec<u8>,
}

impl Connector {
    /// Creates a TLS connector. The server's certificate must be valid for `server_name`, which
    /// defaults to the host in `uri`.
    ///
    /// # Errors
    /// Fails if the server name is invalid.
    pub fn new(
        uri: &Uri,
        server_name: Option<&str>,
        mut config: ClientConfig,
    ) -> Result<Self, InvalidAddress> {
        // A server does not send its certificate when a TLS session is resumed.
        config.resumption = Resumption::disabled();
        let tls = |protocol: &str| {
            let mut config = config.clone();
            config.alpn_protocols = vec![protocol.into()];
            TlsConnector::from(Arc::new(config))
        };
        let host = uri.host().unwrap_or_default().to_owned();
        let server_name = server_name.unwrap_or(without_brackets(&host)).to_owned();
        let server_name =
            ServerName::try_from(server_name).map_err(|_| InvalidAddress(uri.to_string()))?;
        let port = uri.port_u16().unwrap_or(443);
        let tls = Tls {
            http1: tls("http/1.1"),
            http2: tls("h2"),
            server_name,
        };
        Ok(Self {
            host,
            port,
            tls: Some(tls),
            tunnel: None,
            login: ApiLogin::default(),
        })
    }

    /// Creates a TLS connector without client credentials that trusts the PEM `authorities`.
    ///
    /// # Errors
    /// Fails if the server name is invalid.
    pub fn trusting(
        uri: &Uri,
        server_name: Option<&str>,
        authorities: &[u8],
    ) -> Result<Self, InvalidAddress> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authorities).flatten());
        Self::new(
            uri,
            server_name,
            ClientConfig::builder_with_provider(crypto_provider().into())
                .with_safe_default_protocol_versions()
                .expect("ring supports the default TLS versions")
                .with_root_certificates(roots)
                .with_no_client_auth(),
        )
    }

    /// Makes each `get` send `headers`, and start its path with `root`.
    #[must_use]
    pub fn logging_in(mut self, root: &str, headers: Option<LoginHeaders>) -> Self {
        let root = root.trim_end_matches('/').to_owned();
        self.login = ApiLogin { root, headers };
        self
    }

    /// Returns a copy that connects to `address`, but still expects the same server name.
    #[must_use]
    pub fn at(&self, address: SocketAddr) -> Self {
        Self {
            host: address.ip().to_string(),
            port: address.port(),
            ..self.clone()
        }
    }

    /// Creates a connector for plain HTTP/1.1.
    pub fn plain(uri: &Uri) -> Self {
        Self {
            host: uri.host().unwrap_or_default().to_owned(),
            port: uri.port_u16().unwrap_or(80),
            tls: None,
            tunnel: None,
            login: ApiLogin::default(),
        }
    }

    /// Returns a copy that opens connections by calling `tunnel` with the host and port.
    #[must_use]
    pub fn through(&self, tunnel: impl Fn(&str, u16) -> Opening + Send + Sync + 'static) -> Self {
        Self {
            tunnel: Some(Arc::new(tunnel)),
            ..self.clone()
        }
    }

    /// Opens a new HTTP/1.1 connection.
    ///
    /// # Errors
    /// Fails if the connection is refused or times out, or if a handshake
    /// fails.
    pub async fn connect(&self) -> Result<HttpConnection, RequestError> {
        let Some(tls) = &self.tls else {
            return self.http1_handshake(self.stream().await?, Vec::new()).await;
        };
        let stream = self.connect_tls(tls, &tls.http1).await?;
        let certificate = server_certificate(&stream);
        self.http1_handshake(stream, certificate).await
    }

    async fn http1_handshake(
        &self,
        stream: impl Stream + 'static,
        certificate: Vec<u8>,
    ) -> Result<HttpConnection, RequestError> {
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // Connection errors also reach the caller that is waiting for a response.
        let task = tokio::spawn(async move { _ = connection.await });
        Ok(HttpConnection {
            sender,
            authority: self.authority(),
            login: self.login.clone(),
            certificate,
            task,
        })
    }

    /// Connects and returns the expiry time of the server's certificate, in Unix seconds. This also
    /// works for a certificate that has already expired.
    ///
    /// # Errors
    /// Fails if the connection fails, or if the certificate is invalid for another reason.
    pub async fn certificate_expiry(&self) -> Result<u64, RequestError> {
        let tls = self.tls.as_ref().ok_or(RequestError::NoCertificate)?;
        match self.connect_tls(tls, &tls.http1).await {
            Ok(stream) => expiry(&server_certificate(&stream)).ok_or(RequestError::NoCertificate),
            // rustls does not expose a rejected certificate, but the error contains its expiry
            // time.
            Err(error) => error.expired().ok_or(error),
        }
    }

    /// Sends one request over a new HTTP/2 connection.
    ///
    /// # Errors
    /// Fails if there is no response, or if the connector does not use TLS.
    pub async fn call(
        &self,
        request: Request<Full<Bytes>>,
    ) -> Result<Response<Collected>, RequestError> {
        let tls = self
            .tls
            .as_ref()
            .ok_or_else(|| RequestError::Grpc("TLS is required".to_owned()))?;
        let stream = TokioIo::new(self.connect_tls(tls, &tls.http2).await?);
        let (mut sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
        let response = async {
            let (head, body) = sender.send_request(request).await?.into_parts();
            Ok(Response::from_parts(head, body.collect().await?))
        };
        tokio::select! {
            response = response => response,
            Err(error) = connection => Err(error.into()),
        }
    }

    /// Opens a long-lived HTTP/2 connection.
    async fn http2(&self) -> Result<Http2Connection, RequestError> {
        let tls = self.tls.as_ref().ok_or(RequestError::NoCertificate)?;
        let stream = self.connect_tls(tls, &tls.http2).await?;
        let certificate = server_certificate(&stream);
        let mut builder = http2::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .keep_alive_interval(PING_AFTER)
            .keep_alive_timeout(PING_TIMEOUT);
        let (sender, connection) = builder.handshake(TokioIo::new(stream)).await?;
        // Connection errors also reach the callers that are waiting for a response.
        tokio::spawn(async move { _ = connection.await });
        Ok(Http2Connection {
            sender,
            certificate,
        })
    }

    /// Returns the HTTPS URL of `path` on this server.
    pub fn uri(&self, path: &str) -> String {
        format!("https://{}{path}", self.authority())
    }

    /// Like browsers, omits the default port, because some servers do not strip it before routing.
    fn authority(&self) -> String {
        match (&self.tls, self.port) {
            (Some(_), 443) | (None, 80) => self.host.clone(),
            (_, port) => format!("{}:{port}", self.host),
        }
    }

    async fn connect_tls(
        &self,
        tls: &Tls,
        connector: &TlsConnector,
    ) -> Result<TlsStream<Box<dyn Stream>>, RequestError> {
        connector
            .connect(tls.server_name.clone(), self.stream().await?)
            .await
            .map_err(RequestError::Tls)
    }

    async fn stream(&self) -> Result<Box<dyn Stream>, RequestError> {
        if let Some(tunnel) = &self.tunnel {
            return tunnel(&self.host, self.port)
                .await
                .map_err(RequestError::Connect);
        }
        let timeout = CONNECT_TIMEOUT * timeout_multiplier();
        let connecting = TcpStream::connect((without_brackets(&self.host), self.port));
        let tcp = tokio::time::timeout(timeout, connecting)
            .await
            .map_err(|_| RequestError::ConnectTimeout(timeout))?
            .map_err(RequestError::Connect)?;
        tcp.set_nodelay(true).map_err(RequestError::Connect)?;
        Ok(Box::new(tcp))
    }
}

impl HttpConnection {
    /// Returns the server's certificate in DER format. Empty for plain HTTP.
    pub fn certificate(&self) -> &[u8] {
        &self.certificate
    }

    /// Sends a GET request, and returns the status and body. An error status is not an `Err`.
    pub async fn get(&mut self, path: &str) -> Result<(StatusCode, Bytes), RequestError> {
        let path = self.login.path(path);
        let headers = self.login.headers();
        let response = self.ask(&path, &headers).await?.finish().await?;
        let Some(renewed) = self.login.retry(response.0, headers).await else {
            return Ok(response);
        };
        self.sender.ready().await?;
        self.ask(&path, &renewed).await?.finish().await
    }

    /// Sends a POST request, and returns the status and body. An error status is not an `Err`.
    pub async fn post(
        &mut self,
        path: &str,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), RequestError> {
        let headers = HeaderMap::new();
        let head = self.ask_with(Method::POST, path, &headers, body).await?;
        head.finish().await
    }

    /// Sends a GET request with extra headers, and returns as soon as the response headers arrive.
    pub async fn ask(
        &mut self,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<ResponseHead, RequestError> {
        self.ask_with(Method::GET, path, headers, Bytes::new())
            .await
    }

    /// Like [`ask`](Self::ask), with any method and body.
    pub async fn ask_with(
        &mut self,
        method: Method,
        path: &str,
        headers: &HeaderMap,
        body: Bytes,
    ) -> Result<ResponseHead, RequestError> {
        let request = Request::builder().method(method).uri(path);
        self.start_request(request, headers, body).await
    }

    /// Returns true if the connection can carry another request.
    pub async fn is_reusable(&mut self) -> bool {
        self.sender.ready().await.is_ok()
    }

    async fn start_request(
        &mut self,
        request: Builder,
        headers: &HeaderMap,
        body: Bytes,
    ) -> Result<ResponseHead, RequestError> {
        let mut request = request
            .header(HOST, &self.authority)
            .header(ACCEPT, "application/json, */*")
            .header(USER_AGENT, concat!("quorate/", env!("CARGO_PKG_VERSION")))
            .body(Full::new(body))?;
        request.headers_mut().extend(headers.clone());
        Ok(ResponseHead(self.sender.send_request(request).await?))
    }
}

/// A response whose body has not been read yet.
pub struct ResponseHead(Response<hyper::body::Incoming>);

impl ResponseHead {
    /// Reads the body. Fails if the connection closes before the body is complete.
    pub async fn finish(self) -> Result<(StatusCode, Bytes), RequestError> {
        let status = self.0.status();
        Ok((status, self.0.into_body().collect().await?.to_bytes()))
    }
}

impl ReusedConnection {
    /// Creates a connection that is opened by the first request.
    pub fn new(connector: Connector) -> Self {
        Self {
            connector,
            current: Mutex::default(),
        }
    }

    /// Sends a GET request, and returns the status. Concurrent calls share the connection.
    pub async fn get(&self, path: &str) -> Result<StatusCode, RequestError> {
        let login = &self.connector.login;
        let headers = login.headers();
        let status = self.send(self.live_connection(), path, headers.clone());
        let status = status.await?;
        match login.retry(status, headers).await {
            // An API server closes an HTTP/2 connection on which it has rejected a login.
            Some(renewed) => self.send(None, path, renewed).await,
            None => Ok(status),
        }
    }

    /// Opens a new connection unless there is one.
    async fn send(
        &self,
        connection: Option<Http2Connection>,
        path: &str,
        headers: HeaderMap,
    ) -> Result<StatusCode, RequestError> {
        let mut sender = match connection {
            Some(connection) => connection.sender,
            None => {
                let new = self.connector.http2().await?;
                *self.lock_connection() = Some(new.clone());
                new.sender
            }
        };
        let uri = self.connector.uri(&self.connector.login.path(path));
        let mut request = Request::get(uri).body(Full::default())?;
        request.headers_mut().extend(headers);
        let response = sender.send_request(request).await?;
        let status = response.status();
        response.into_body().collect().await?;
        Ok(status)
    }

    /// Returns the server's certificate in DER format, or `None` if no connection is open.
    pub fn certificate(&self) -> Option<Vec<u8>> {
        self.live_connection().map(|live| live.certificate)
    }

    /// Sends later requests over the connection of `other`. Requests in flight are not affected.
    pub fn replace_with(&self, other: &Self) {
        *self.lock_connection() = other.live_connection();
    }

    fn live_connection(&self) -> Option<Http2Connection> {
        let current = self.lock_connection().clone();
        current.filter(|connection| !connection.sender.is_closed())
    }

    fn lock_connection(&self) -> MutexGuard<'_, Option<Http2Connection>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Removes the brackets that an IPv6 address has in a URL.
fn without_brackets(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}

/// Returns the server's certificate in DER format, or an empty vector if none was sent.
fn server_certificate(stream: &TlsStream<Box<dyn Stream>>) -> Vec<u8> {
    let chain = stream.get_ref().1.peer_certificates();
    chain
        .and_then(|chain| chain.first())
        .map_or_default(|certificate| certificate.to_vec())
}

impl Drop for HttpConnection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns the expiry time of a DER certificate in Unix seconds, or `None` if it cannot be parsed.
pub fn expiry(certificate: &[u8]) -> Option<u64> {
    // Parse leniently: clients accept certificates that violate RFC 5280, such as with long
    // serials.
    let certificate = CertificateInner::<Raw>::from_der(certificate).ok()?;
    let not_after = certificate.tbs_certificate().validity().not_after;
    Some(not_after.to_unix_duration().as_secs())
}

/// Returns whether a DER certificate is valid for a host name or IP address, or `None` if either
/// cannot be parsed.
pub fn is_valid_for(certificate: &[u8], host: &str) -> Option<bool> {
    let certificate = CertificateDer::from(certificate);
    let certificate = ParsedCertificate::try_from(&certificate).ok()?;
    let name = ServerName::try_from(host).ok()?;
    Some(verify_server_name(&certificate, &name).is_ok())
}
