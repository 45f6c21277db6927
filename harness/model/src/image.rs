//! The names of container images.

use std::fmt;

const DOCKER_HUB: &str = "docker.io";

/// The full name of an image, such as `docker.io/library/postgres:17`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageName {
    /// The host of its registry, perhaps with a port.
    pub registry: String,
    /// Its path there.
    pub repository: String,
    /// Its tag, or its digest: `sha256:` and 64 hexadecimal digits.
    pub reference: String,
}

impl ImageName {
    /// Reads a name as container runtimes do: a digest takes the place of a tag.
    /// <https://github.com/distribution/reference/blob/v0.6.0/normalize.go>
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

    /// Whether the name has a digest, so that its content never changes.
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

/// The hexadecimal digits of a digest. `None` for any other text.
pub fn digits_of(digest: &str) -> Option<&str> {
    let is_digit = |it: char| matches!(it, '0'..='9' | 'a'..='f');
    digest
        .strip_prefix("sha256:")
        .filter(|digits| digits.len() == 64 && digits.chars().all(is_digit))
}

/// Whether a text starts with a letter or digit, and has only those and `others`.
fn is_word(text: &str, others: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || others.contains(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_completed_as_container_runtimes_do() {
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
