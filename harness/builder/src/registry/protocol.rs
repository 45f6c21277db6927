//! The subset of the OCI distribution protocol that a container runtime needs to pull an image:
//! manifest and blob requests. Each connection carries one request.
//!
//! See <https://github.com/opencontainers/distribution-spec/blob/v1.1.1/spec.md#pull>.

use std::fs::File;
use std::io;
use std::io::Write;
use std::path::Path;
use std::time::Duration;

use quorate_model::ImageName;
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;

/// The maximum size of a request, in bytes.
const MAX_REQUEST_BYTES: u64 = 16 << 10;
/// How long a write may block before the response is abandoned.
const WRITE_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum RegistryResource {
    Manifest(ImageName),
    /// A layer or image configuration, identified by its digest.
    Blob(String),
    Unknown,
}

#[derive(Debug)]
pub(super) struct Request {
    pub(super) resource: RegistryResource,
    pub(super) wants_body: bool,
}

impl Request {
    pub(super) async fn read(stream: &mut UnixStream) -> io::Result<Self> {
        let mut stream = stream.take(MAX_REQUEST_BYTES);
        let mut bytes = Vec::new();
        while stream.read_buf(&mut bytes).await? > 0 {
            let mut headers = [httparse::EMPTY_HEADER; 32];
            let mut request = httparse::Request::new(&mut headers);
            if request
                .parse(&bytes)
                .map_err(io::Error::other)?
                .is_complete()
            {
                let is_read = matches!(request.method, Some("GET" | "HEAD"));
                let target = if is_read { request.path } else { None };
                return Ok(Self {
                    resource: target
                        .and_then(parse_target)
                        .unwrap_or(RegistryResource::Unknown),
                    wants_body: request.method == Some("GET"),
                });
            }
        }
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}

/// Parses a request target such as `/v2/a/b/manifests/1?ns=ghcr.io`. containerd adds the `ns`
/// parameter to identify the upstream registry.
fn parse_target(target: &str) -> Option<RegistryResource> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let (path, reference) = path.strip_prefix("/v2/")?.rsplit_once('/')?;
    match path.rsplit_once('/')? {
        (_, "blobs") => Some(RegistryResource::Blob(reference.to_owned())),
        (repository, "manifests") => {
            let registry = query
                .split('&')
                .find_map(|parameter| parameter.strip_prefix("ns="))?;
            let registry = registry.replace("%3A", ":");
            let separator = if reference.contains(':') { '@' } else { ':' };
            ImageName::parse(&format!("{registry}/{repository}{separator}{reference}"))
                .map(RegistryResource::Manifest)
        }
        _ => None,
    }
}

#[derive(Debug)]
pub(super) struct Response {
    /// The status line and headers.
    head: String,
    body: Option<File>,
}

impl Response {
    pub(super) fn not_found() -> Self {
        Self::empty("404 Not Found")
    }

    /// Reports `problem` in the status line, the only part of a response that containerd includes
    /// in pod events. The status is 424, because containerd hides the text of a 404 and immediately
    /// retries a 5xx.
    pub(super) fn failed(problem: &str) -> Self {
        let line = problem.replace('\n', ";");
        let words: Vec<&str> = line.split_whitespace().collect();
        Self::empty(&format!("424 Quorate: {}", words.join(" ")))
    }

    pub(super) fn blob(file: &Path, digest: &str) -> io::Result<Self> {
        Self::content(file, digest, "application/octet-stream")
    }

    pub(super) fn manifest(file: &Path, digest: &str) -> io::Result<Self> {
        let manifest: serde_json::Value = serde_json::from_slice(&std::fs::read(file)?)?;
        // Only OCI manifests may omit their media type.
        let kind = match manifest["mediaType"].as_str() {
            Some(kind) if !kind.contains(char::is_control) => kind,
            _ if manifest["manifests"].is_array() => "application/vnd.oci.image.index.v1+json",
            _ => "application/vnd.oci.image.manifest.v1+json",
        };
        Self::content(file, digest, kind)
    }

    fn content(file: &Path, digest: &str, kind: &str) -> io::Result<Self> {
        let body = File::open(file)?;
        let length = body.metadata()?.len();
        Ok(Self {
            head: format!(
                "200 OK\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nDocker-Content-Digest: {digest}"
            ),
            body: Some(body),
        })
    }

    fn empty(status: &str) -> Self {
        Self {
            head: format!("{status}\r\nContent-Length: 0"),
            body: None,
        }
    }

    /// Sends the response on a blocking thread, so that reading a layer does not delay the
    /// observers.
    pub(super) async fn send(self, stream: UnixStream, with_body: bool) -> io::Result<()> {
        let mut stream = stream.into_std()?;
        stream.set_nonblocking(false)?;
        stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
        let send = move || {
            let head = format!("HTTP/1.1 {}\r\nConnection: close\r\n\r\n", self.head);
            stream.write_all(head.as_bytes())?;
            match self.body {
                Some(mut body) if with_body => io::copy(&mut body, &mut stream).map(drop),
                _ => Ok(()),
            }
        };
        tokio::task::spawn_blocking(send).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_target_includes_the_upstream_registry() {
        let digest = format!("sha256:{}", "0a".repeat(32));
        let manifest = |name: &str| ImageName::parse(name).map(RegistryResource::Manifest);
        for (target, expected) in [
            ("/v2/a/b/manifests/1?ns=ghcr.io", manifest("ghcr.io/a/b:1")),
            ("/v2/b/manifests/1?ns=r%3A5000", manifest("r:5000/b:1")),
            (
                &format!("/v2/library/blobs/manifests/{digest}?ns=docker.io"),
                manifest(&format!("blobs@{digest}")),
            ),
            (
                &format!("/v2/a/blobs/{digest}?ns=ghcr.io"),
                Some(RegistryResource::Blob(digest.clone())),
            ),
            ("/v2/a/manifests/1", None),
            ("/v2/../manifests/1?ns=ghcr.io", None),
            ("/v2/a/tags/list?ns=ghcr.io", None),
            ("/v2/_catalog", None),
        ] {
            assert_eq!(parse_target(target), expected, "{target}");
        }
    }
}
