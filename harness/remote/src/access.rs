//! Stores a cluster's credentials, and creates Kubernetes API and etcd clients from them.

use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use kube::client::{AuthError, ConfigExt};
use kube::config::{KubeConfigOptions, Kubeconfig, KubeconfigError};
use kube::{Client, Config};
use quorate_connector::{Connector, LoginHeaders};
use quorate_model::Trust;
use quorate_model::problem::Problem;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::sync::OnceCell;

use crate::login::{self, TokenLogin};

const USE_TOKEN: &str = "or use a ServiceAccount's token from `kubectl create token`";
/// The timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// The timeout between two reads of a response. The load balancer closes watches sooner than this.
const READ_TIMEOUT: Duration = Duration::from_secs(15);

/// The file name of Quorate's private kubeconfig.
const IDENTITY: &str = "identity";

/// The suggested fix when the kubeconfig on a machine is unusable.
const OWN_KUBECONFIG: &str =
    "provide a kubeconfig with `--kubeconfig`, or set `kubeconfig` in the cluster file";

/// Converts JSON to a Kubernetes object. Use this instead of [`serde_json::from_value`]: it goes
/// through text, as kube does, so that the binary has only one copy of each kind's large decoder.
///
/// # Errors
/// Fails if `json` does not have the shape of a `K`.
pub fn decode_object<K: DeserializeOwned>(json: &Value) -> serde_json::Result<K> {
    serde_json::from_str(&json.to_string())
}

/// An error that occurred while setting up credentials or creating a client.
#[derive(Debug, thiserror::Error)]
pub enum AccessError {
    /// The kubeconfig is invalid.
    #[error("cannot use the cluster's kubeconfig: {0}")]
    Kubeconfig(#[from] KubeconfigError),
    /// The client could not be created.
    #[error("cannot create a client for the cluster: {0}")]
    Client(#[from] kube::Error),
    /// The kubeconfig could not be written.
    #[error("cannot write the cluster's kubeconfig: {0}")]
    File(#[from] std::io::Error),
    /// The kubeconfig is valid, but Quorate cannot use it.
    #[error(transparent)]
    Unsuitable(#[from] Problem),
    /// The server address is invalid.
    #[error(transparent)]
    Address(#[from] quorate_connector::InvalidAddress),
}

/// Sanitizes a kubeconfig that was read from a machine, keeping only the server URL and the
/// embedded certificates and key.
///
/// The input is untrusted: other fields could make the host run a command, read a local file, or
/// accept any server certificate.
pub fn only_certificates(text: &str) -> Result<String, AccessError> {
    let untrusted =
        serde_json::to_value(Kubeconfig::from_yaml(text)?).map_err(std::io::Error::from)?;
    let find = |kind: &str, name: &Value| {
        let named = untrusted[format!("{kind}s")]
            .as_array()
            .into_iter()
            .flatten()
            .find(|named| named["name"] == *name);
        named.map_or(&Value::Null, |named| &named[kind])
    };
    let context = find("context", &untrusted["current-context"]);
    let cluster = find("cluster", &context["cluster"]);
    let user = find("user", &context["user"]);
    let take = |from: &Value, key: &str| {
        let missing = || {
            Problem::new(
                format!("the kubeconfig on the machine has no `{key}`"),
                OWN_KUBECONFIG,
            )
        };
        from[key].as_str().map(str::to_owned).ok_or_else(missing)
    };
    let server = take(cluster, "server")?;
    if !is_server(&server) {
        let problem = format!(
            "the kubeconfig on the machine has an invalid server {server:?}: expected https://HOST:PORT"
        );
        return Err(Problem::new(problem, OWN_KUBECONFIG).into());
    }
    // Strip everything but base64, so that a value cannot inject YAML into the template below.
    let data = |from, key| take(from, key).map(|text| text.replace(|c: char| !is_base64(c), ""));
    let authority = data(cluster, "certificate-authority-data")?;
    let certificate = data(user, "client-certificate-data")?;
    let key = data(user, "client-key-data")?;
    // Scripts depend on the line format that kubeadm uses.
    Ok(format!(
        "apiVersion: v1
kind: Config
clusters:
- name: cluster
  cluster:
    certificate-authority-data: {authority}
    server: {server}
users:
- name: admin
  user:
    client-certificate-data: {certificate}
    client-key-data: {key}
contexts:
- name: admin
  context:
    cluster: cluster
    user: admin
current-context: admin
"
    ))
}

fn is_base64(c: char) -> bool {
    c.is_ascii_alphanumeric() || "+/=".contains(c)
}

/// Returns true if `url` is `https://HOST[:PORT]` and nothing else. The check is strict because
/// `quorate attach` copies the URL into the cluster file.
fn is_server(url: &str) -> bool {
    let address = url
        .strip_prefix("https://")
        .unwrap_or_default()
        .trim_end_matches('/');
    !address.is_empty()
        && address
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_.:[]".contains(c))
}

/// The consumer of an exported admin kubeconfig. Each consumer gets a separate copy.
#[derive(Debug, Clone, Copy)]
pub enum Recipient {
    /// A user running `kubectl` in a shell.
    Person,
    /// A command in a scenario.
    Command,
    /// A Rust test.
    Test,
}

impl Recipient {
    fn file(self) -> &'static str {
        match self {
            Self::Person => "kubeconfig",
            Self::Command => "kubeconfig-of-commands",
            Self::Test => "kubeconfig-of-test",
        }
    }
}

/// The credentials of a cluster, stored in a directory.
#[derive(Debug, Clone)]
pub struct Access {
    directory: PathBuf,
    api_port: u16,
    /// The login that all clients share. The first client starts it.
    login: Arc<OnceCell<Option<TokenLogin>>>,
}

impl Access {
    /// Uses the credentials in `directory`, which need not exist yet. API servers listen on
    /// `api_port`.
    pub fn new(directory: PathBuf, api_port: u16) -> Self {
        // Every TLS connection to the cluster or its applications is created after this point.
        quorate_connector::choose_crypto_provider();
        Self {
            directory,
            api_port,
            login: Arc::default(),
        }
    }

    /// Returns the path of Quorate's private kubeconfig. Never pass it to another program: logging
    /// in to another cluster would overwrite the file and redirect Quorate to that cluster.
    pub fn identity(&self) -> PathBuf {
        self.directory.join(IDENTITY)
    }

    /// Writes a fresh copy of the kubeconfig for `to`, and returns its path. Quorate never uses the
    /// copy.
    pub fn export_kubeconfig(&self, to: Recipient) -> Result<PathBuf, AccessError> {
        self.write(to.file(), &std::fs::read_to_string(self.identity())?)
    }

    /// Replaces a file atomically, because a command may be reading it. The file has mode 0600.
    fn write(&self, name: &str, text: &str) -> Result<PathBuf, AccessError> {
        let path = self.directory.join(name);
        let mut file = NamedTempFile::new_in(&self.directory)?;
        file.write_all(text.as_bytes())?;
        file.persist(&path).map_err(|failure| failure.error)?;
        Ok(path)
    }

    /// Reads Quorate's private kubeconfig.
    pub fn kubeconfig(&self) -> Result<Kubeconfig, AccessError> {
        Ok(crate::kubeconfig::read(&self.identity())?)
    }

    /// Returns the API server URL in Quorate's private kubeconfig.
    pub fn server(&self) -> Result<String, AccessError> {
        server_of(self.kubeconfig()?)
    }

    /// Adopts the current context of `kubeconfig`, with its URL replaced by `server`. Call this
    /// before creating a client, because later clients keep the first one's token.
    ///
    /// The kubeconfig must be trusted: either supplied by the user or sanitized by
    /// [`only_certificates`].
    pub fn use_kubeconfig(&self, kubeconfig: Kubeconfig, server: &str) -> Result<(), AccessError> {
        let mut kubeconfig = current_context(kubeconfig)?;
        set_server(&mut kubeconfig, server);
        let text = serde_json::to_string(&kubeconfig).map_err(std::io::Error::from)?;
        self.write(IDENTITY, &text).map(drop)
    }

    /// Returns true if the current context of `other` is for this cluster. The certificate
    /// authority decides, or the URL if the server has a publicly trusted certificate.
    pub fn is_same_cluster(&self, other: &Kubeconfig) -> bool {
        let [ours, theirs] = [self.kubeconfig().ok(), Some(other.clone())].map(|kubeconfig| {
            let cluster = current_context(kubeconfig?).ok()?.clusters.pop()?.cluster?;
            cluster.certificate_authority_data.or(cluster.server)
        });
        ours.is_some() && ours == theirs
    }

    /// Returns the login that all clients share, unless they use a client certificate.
    pub async fn token_login(&self) -> Result<Option<&TokenLogin>, AccessError> {
        let start = async || {
            let config = direct_config(self.kubeconfig()?).await?;
            let started = TokenLogin::start(&config).await;
            started.map_err(|error| explain_credentials(error, plugin(&config)))
        };
        Ok(self.login.get_or_try_init(start).await?.as_ref())
    }

    /// Calls `create` with the settings in `kubeconfig`, and the headers that replace its token.
    async fn log_in<T: Send + 'static>(
        &self,
        kubeconfig: Kubeconfig,
        create: fn(Config, Option<LoginHeaders>) -> Result<T, AccessError>,
    ) -> Result<T, AccessError> {
        let mut config = direct_config(kubeconfig).await?;
        let headers = self.token_login().await?.map(TokenLogin::shared);
        let user = &mut config.auth_info;
        if headers.is_some() {
            user.token = None;
            user.token_file = None;
            user.password = None;
            user.auth_provider = None;
            user.exec = None;
        }
        if user.exec.is_none() {
            return create(config, headers);
        }
        // A plugin that returns a certificate runs for each client, and blocks its thread.
        let created = tokio::task::spawn_blocking(move || create(config, headers)).await;
        created.map_err(std::io::Error::other)?
    }

    /// Changes the API address in the kubeconfig of a cluster that Quorate built.
    pub fn use_server(&self, address: SocketAddr) -> Result<(), AccessError> {
        let path = self.identity();
        let old_line = format!("server: {}\n", self.server()?);
        let new_line = format!("server: https://{address}\n");
        let copy = self.directory.join(Recipient::Person.file());
        for path in [path, copy].iter().filter(|path| path.exists()) {
            std::fs::write(
                path,
                std::fs::read_to_string(path)?.replace(&old_line, &new_line),
            )?;
        }
        Ok(())
    }

    /// Returns the path of an etcd credential file: `ca.crt`, `client.crt` or `client.key`.
    pub fn etcd(&self, file: &str) -> PathBuf {
        self.directory.join("etcd").join(file)
    }

    /// Creates an API client that connects through the load balancer. The client never retries.
    pub async fn through_balancer(&self) -> Result<Client, AccessError> {
        self.log_in(self.kubeconfig()?, client).await
    }

    /// Creates a client for the API server at `address`, bypassing the load balancer.
    pub async fn directly(&self, address: Ipv4Addr) -> Result<Client, AccessError> {
        self.log_in(self.kubeconfig_of(address)?, client).await
    }

    /// Writes a kubeconfig for the API server at `address`, or else for the load balancer, and
    /// returns its path.
    pub fn write_direct(&self, address: Option<Ipv4Addr>) -> Result<PathBuf, AccessError> {
        let mut kubeconfig = match address {
            Some(address) => self.kubeconfig_of(address)?,
            None => self.kubeconfig()?,
        };
        for context in kubeconfig
            .contexts
            .iter_mut()
            .filter_map(|named| named.context.as_mut())
        {
            context.namespace = None;
        }
        let text = serde_json::to_string(&kubeconfig).map_err(std::io::Error::from)?;
        self.write("kubeconfig-direct", &text)
    }

    /// Creates a low-level [`Connector`] for the load balancer.
    pub async fn balancer_connector(&self) -> Result<Connector, AccessError> {
        self.log_in(self.kubeconfig()?, connector).await
    }

    /// Creates a low-level [`Connector`] for the API server at `address`.
    pub async fn api_server_connector(&self, address: Ipv4Addr) -> Result<Connector, AccessError> {
        self.log_in(self.kubeconfig_of(address)?, connector).await
    }

    fn kubeconfig_of(&self, address: Ipv4Addr) -> Result<Kubeconfig, AccessError> {
        let mut kubeconfig = self.kubeconfig()?;
        set_server(
            &mut kubeconfig,
            &format!("https://{address}:{}", self.api_port),
        );
        Ok(kubeconfig)
    }

    /// Creates a [`Connector`] for the etcd member at `address`.
    pub async fn etcd_connector(&self, address: Ipv4Addr) -> Result<Connector, AccessError> {
        let path = |file: &str| self.etcd(file).display().to_string();
        let kubeconfig = json!({
            "clusters": [{ "name": "etcd", "cluster": {
                "server": format!("https://{address}:2379"), "certificate-authority": path("ca.crt") } }],
            "users": [{ "name": "etcd", "user": { "client-certificate": path("client.crt"), "client-key": path("client.key") } }],
            "contexts": [{ "name": "etcd", "context": { "cluster": "etcd", "user": "etcd" } }],
            "current-context": "etcd",
        });
        let kubeconfig = Kubeconfig::from_yaml(&kubeconfig.to_string())?;
        connector(direct_config(kubeconfig).await?, None)
    }
}

/// Returns the API server URL of a kubeconfig's current context.
pub fn server_of(kubeconfig: Kubeconfig) -> Result<String, AccessError> {
    let mut clusters = current_context(kubeconfig)?.clusters.into_iter();
    let server = clusters.find_map(|named| named.cluster?.server);
    server.ok_or(AccessError::Kubeconfig(KubeconfigError::MissingClusterUrl))
}

/// Keeps only the current context with its cluster and user.
fn current_context(mut all: Kubeconfig) -> Result<Kubeconfig, AccessError> {
    all.contexts
        .retain(|named| Some(&named.name) == all.current_context.as_ref());
    let context = all
        .contexts
        .first()
        .and_then(|named| named.context.as_ref());
    let context = context.ok_or_else(|| {
        let problem = match &all.current_context {
            Some(name) => format!("the kubeconfig has no context `{name}`"),
            None => "the kubeconfig has no current context".to_owned(),
        };
        let fix = "choose one that `kubectl config get-contexts` lists, with `--context` or with \
                   `context` in the cluster file";
        Problem::new(problem, fix)
    })?;
    all.clusters.retain(|named| named.name == context.cluster);
    all.auth_infos
        .retain(|named| Some(&named.name) == context.user.as_ref());
    // Embed the CA certificate, because the file could later be replaced with another cluster's.
    for cluster in all
        .clusters
        .iter_mut()
        .filter_map(|named| named.cluster.as_mut())
    {
        if let Some(file) = cluster.certificate_authority.take() {
            let authority = std::fs::read(&file).map_err(|error| {
                Problem::new(
                    format!("cannot read {file}: {error}"),
                    "correct `certificate-authority` in the kubeconfig",
                )
            })?;
            cluster.certificate_authority_data = Some(BASE64_STANDARD.encode(authority));
        }
    }
    Ok(all)
}

fn set_server(kubeconfig: &mut Kubeconfig, server: &str) {
    for cluster in kubeconfig
        .clusters
        .iter_mut()
        .filter_map(|named| named.cluster.as_mut())
    {
        cluster.server = Some(server.to_owned());
        if server.contains("//127.0.0.1:") {
            // API server certificates do not cover the local proxy's address, but all have this
            // name.
            cluster.tls_server_name = Some("kubernetes".to_owned());
        }
    }
}

/// Creates a [`Connector`] for an HTTP or HTTPS URL, without using the cluster's credentials.
/// `server_name` is the name for SNI and certificate verification, and defaults to the URL's host.
pub fn connector_for(
    url: &str,
    server_name: Option<&str>,
    trust: &Trust,
) -> Result<Connector, AccessError> {
    let uri: http::Uri = url.parse().map_err(|error| {
        Problem::new(
            format!("`{url}` is not a valid URL: {error}"),
            "percent-encode its spaces and special characters, such as `%20` for a space",
        )
    })?;
    if uri.scheme_str() != Some("https") {
        return Ok(Connector::plain(&uri));
    }
    quorate_connector::choose_crypto_provider();
    if let Trust::Authorities(pem) = trust {
        return Ok(Connector::trusting(&uri, server_name, pem.as_bytes())?);
    }
    let mut config = Config::new(uri.clone());
    config.accept_invalid_certs = *trust == Trust::Any;
    let tls = config.rustls_client_config()?;
    Ok(Connector::new(&uri, server_name, tls)?)
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "`log_in` also calls `client`"
)]
fn connector(config: Config, headers: Option<LoginHeaders>) -> Result<Connector, AccessError> {
    let url = &config.cluster_url;
    let tls = config.rustls_client_config()?;
    let connector = Connector::new(url, config.tls_server_name.as_deref(), tls)?;
    Ok(connector.logging_in(url.path(), headers))
}

/// Loads the current context, ignoring any proxy.
pub async fn direct_config(kubeconfig: Kubeconfig) -> Result<Config, KubeconfigError> {
    let options = KubeConfigOptions::default();
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &options).await?;
    config.proxy_url = None;
    Ok(config)
}

/// Creates an API client that never retries. Through a proxy, requests have no timeout.
///
/// # Errors
/// Fails if the credentials are invalid, or if their exec plugin fails.
pub fn client_for(config: Config) -> Result<Client, AccessError> {
    client(crate::kubeconfig::with_token_from_file(config)?, None)
}

fn client(mut config: Config, headers: Option<LoginHeaders>) -> Result<Client, AccessError> {
    quorate_connector::choose_crypto_provider();
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    config.read_timeout = Some(READ_TIMEOUT);
    config.default_retry = false;
    let plugin = plugin(&config);
    let client = match &config.proxy_url {
        Some(url) => crate::proxy::client(&config, url),
        None => Client::try_from(config),
    };
    let client = client.map_err(|error| explain_credentials(error, plugin))?;
    Ok(match headers {
        Some(headers) => login::client(client, headers),
        None => client,
    })
}

/// Returns the command of the credential plugin, if there is one.
fn plugin(config: &Config) -> Option<String> {
    config.auth_info.exec.as_ref()?.command.clone()
}

/// Explains the credentials that kubectl can use, but rustls or this host cannot.
fn explain_credentials(error: kube::Error, plugin: Option<String>) -> AccessError {
    let text = error.to_string();
    let problem = match (&error, plugin) {
        (kube::Error::Auth(AuthError::AuthExecStart(cause)), Some(plugin)) => Problem::new(
            format!("cannot start `{plugin}`, the kubeconfig's credential plugin: {cause}"),
            format!("install `{plugin}` and add it to the PATH"),
        ),
        (kube::Error::RustlsTls(_), _) if text.contains("UnsupportedCertVersion") => Problem::new(
            "the kubeconfig's client certificate is X.509 version 1, which Quorate cannot use",
            format!(
                "issue it again with an extension, such as `extendedKeyUsage=clientAuth`; {USE_TOKEN}"
            ),
        ),
        (kube::Error::RustlsTls(_), _) if text.contains("private key") => Problem::new(
            "the kubeconfig's client key does not match its certificate, or has a type that Quorate cannot use, such as P-521",
            format!("use an RSA, P-256, P-384 or Ed25519 key; {USE_TOKEN}"),
        ),
        _ => return error.into(),
    };
    problem.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADMIN: &str = "
current-context: admin@theirs
contexts:
  - { name: other, context: { cluster: other, user: other } }
  - { name: admin@theirs, context: { cluster: theirs, user: admin } }
clusters:
  - { name: other, cluster: { server: 'https://10.9.9.9' } }
  - { name: theirs, cluster: { server: 'https://10.0.0.9:6443', certificate-authority-data: Y2E= } }
users:
  - { name: admin, user: { client-certificate-data: Y3J0, client-key-data: a2V5 } }
";

    #[test]
    fn only_certificates_drops_all_other_fields() {
        let taken = only_certificates(ADMIN).unwrap();
        for value in [" server: https://10.0.0.9:6443\n", "Y2E=", "Y3J0", "a2V5"] {
            assert!(taken.contains(value), "{taken}");
        }
        let smuggled =
            only_certificates(&ADMIN.replace("a2V5", r#""a2V5\n    exec: { command: touch }""#))
                .unwrap();
        assert!(!smuggled.contains("exec:"), "{smuggled}");
        for (after, added) in [
            (
                "a2V5",
                "exec: { apiVersion: client.authentication.k8s.io/v1, command: touch, args: [/tmp/owned] }",
            ),
            (
                "a2V5",
                "auth-provider: { name: gcp, config: { cmd-path: /bin/touch } }",
            ),
            ("a2V5", "tokenFile: /etc/shadow"),
            ("a2V5", "client-key: /etc/ssh/ssh_host_rsa_key"),
            ("a2V5", "as: somebody"),
            ("Y2E=", "proxy-url: 'http://10.6.6.6'"),
            ("Y2E=", "insecure-skip-tls-verify: true"),
            ("Y2E=", "certificate-authority: /dev/zero"),
            ("Y2E=", "tls-server-name: other"),
            ("Y2E=", "added-next-year: true"),
        ] {
            assert_eq!(
                only_certificates(&ADMIN.replace(after, &format!("{after}, {added}"))).unwrap(),
                taken,
                "{added}"
            );
        }
    }

    #[test]
    fn only_certificates_requires_embedded_credentials_and_plain_url() {
        for (from, to, problem) in [
            (
                "client-key-data: a2V5",
                "client-key: /etc/key",
                "`client-key-data`",
            ),
            (
                "certificate-authority-data: Y2E=",
                "insecure-skip-tls-verify: true",
                "`certificate-authority-data`",
            ),
            ("https://10.0.0.9", "http://10.0.0.9", "10.0.0.9"),
            (
                "'https://10.0.0.9:6443'",
                r#""https://10.0.0.9\nvagrant: /tmp""#,
                "10.0.0.9",
            ),
        ] {
            let error = only_certificates(&ADMIN.replace(from, to))
                .unwrap_err()
                .to_string();
            assert!(error.contains(problem), "{error}");
        }
    }

    #[test]
    fn use_kubeconfig_keeps_only_current_context() {
        let directory = tempfile::tempdir().unwrap();
        let names = ["production", "staging"];
        let [production, staging] = names.map(|current| {
            let kubeconfig = json!({
                "clusters": names.map(|name| json!({ "name": name, "cluster": { "server": name, "certificate-authority-data": name } })),
                "users": names.map(|name| json!({ "name": name, "user": { "client-certificate-data": name } })),
                "contexts": names.map(|name| json!({ "name": name, "context": { "cluster": name, "user": name } })),
                "current-context": current,
            });
            let path = directory.path().join(current);
            std::fs::write(&path, kubeconfig.to_string()).unwrap();
            crate::kubeconfig::read(&path).unwrap()
        });
        assert_eq!(server_of(staging.clone()).unwrap(), "https://staging");
        let access = Access::new(directory.path().to_owned(), 6443);
        access.use_kubeconfig(staging.clone(), "https://a").unwrap();
        let copy = std::fs::read_to_string(access.identity()).unwrap();
        assert!(!copy.contains("production"), "{copy}");
        assert!(access.is_same_cluster(&staging) && !access.is_same_cluster(&production));
    }

    #[test]
    fn connector_for_rejects_a_url_that_does_not_parse() {
        let connector = |url| connector_for(url, None, &Trust::Any).map(drop);
        connector("https://shop.test/a%20b").unwrap();
        let error = connector("https://shop.test/a b").unwrap_err();
        assert!(error.to_string().contains("not a valid URL"), "{error}");
    }
}
