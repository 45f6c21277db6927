//! Parses and normalizes container image references.

use std::fmt;

const DOCKER_HUB: &str = "docker.io";

/// A fully qualified image name, such as `docker.io/library/postgres:17`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageName {
    /// The registry host, with an optional port.
    pub registry: String,
    /// The repository path within the registry.
    pub repository: String,
    /// The tag, or the digest (`sha256:` followed by 64 hexadecimal digits).
    pub reference: String,
}

impl ImageName {
    /// Parses and normalizes a name as container runtimes do. A digest takes precedence over a tag.
    /// See <https://github.com/distribution/reference/blob/v0.6.0/normalize.go>.
    pub fn parse(text: &str) -> Option<Self> {
        let (name, digest) = match text.split_once('@') {
            Some((name, digest)) => (name, Some(digest)),
            None => (text, None),
        };
        let (registry, rest) = match name.split_once('/') {
            Some(("index.docker.io", rest)) => (DOCKER_HUB, rest),
            Some((host, rest)) if host == "localhost" || host.contains(['.', ':']) => (host, rest),
            _ => (DOCKER_HUB, name),
        };
        let (path, tag) = rest.split_once(':').unwrap_or((rest, "latest"));
        let is_valid = is_word(registry, ".-:")
            && path.split('/').all(|part| is_word(part, "._-"))
            && path == path.to_lowercase()
            && is_word(tag.trim_start_matches('_'), "._-")
            && digest.is_none_or(|digest| digits_of(digest).is_some());
        let repository = if registry == DOCKER_HUB && !path.contains('/') {
            format!("library/{path}")
        } else {
            path.to_owned()
        };
        is_valid.then(|| Self {
            registry: registry.to_owned(),
            repository,
            reference: digest.unwrap_or(tag).to_owned(),
        })
    }

    /// Returns true if the name is pinned to a digest, so that its content cannot change.
    pub fn has_digest(&self) -> bool {
        digits_of(&self.reference).is_some()
    }
}

impl fmt::Display for ImageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.has_digest() { '@' } else { ':' };
        let Self {
            registry,
            repository,
            reference,
        } = self;
        write!(f, "{registry}/{repository}{separator}{reference}")
    }
}

/// Returns the hexadecimal part of a SHA-256 digest, or `None` if `digest` is not valid.
pub fn digits_of(digest: &str) -> Option<&str> {
    let is_digit = |c: char| matches!(c, '0'..='9' | 'a'..='f');
    digest
        .strip_prefix("sha256:")
        .filter(|digits| digits.len() == 64 && digits.chars().all(is_digit))
}

/// Returns true if `text` starts with an alphanumeric, and has only alphanumerics and `others`.
fn is_word(text: &str, others: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || others.contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_normalizes_names_like_container_runtimes() {
        let digest = format!("sha256:{}", "0a".repeat(32));
        let pinned = format!("ghcr.io/a/b:1@{digest}");
        let without_tag = format!("ghcr.io/a/b@{digest}");
        for (written, full) in [
            ("postgres", Some("docker.io/library/postgres:latest")),
            ("shop:V1.2_a", Some("docker.io/library/shop:V1.2_a")),
            ("a/b:1", Some("docker.io/a/b:1")),
            ("index.docker.io/b", Some("docker.io/library/b:latest")),
            ("localhost/b", Some("localhost/b:latest")),
            ("registry:5000/b:1", Some("registry:5000/b:1")),
            (&pinned, Some(without_tag.as_str())),
            ("", None),
            ("Shop", None),
            ("shop:", None),
            ("-shop", None),
            ("shop dev", None),
            ("a.b/../c", None),
            ("shop@sha256:0a", None),
            ("${IMAGE}", None),
        ] {
            let parsed = ImageName::parse(written).map(|name| name.to_string());
            assert_eq!(parsed.as_deref(), full, "{written}");
        }
    }
}
