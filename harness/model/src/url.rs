//! The security policy for download URLs.

use std::net::IpAddr;

use http::Uri;
use http::uri::Scheme;

/// Returns true if downloads from `url` are safe from tampering: it uses HTTPS or a loopback host.
pub fn is_safe(url: &str) -> bool {
    let Ok(url) = url.parse::<Uri>() else {
        return false;
    };
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = || {
        host == "localhost"
            || host
                .parse::<IpAddr>()
                .is_ok_and(|address| address.is_loopback())
    };
    url.scheme() == Some(&Scheme::HTTPS) || is_loopback()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_safe_accepts_only_https_and_loopback() {
        for (url, safe) in [
            ("https://mirror.example/k8s", true),
            ("http://127.0.0.1:8099", true),
            ("http://127.8.9.1/k8s", true),
            ("http://localhost:8099/", true),
            ("http://[::1]:8099/", true),
            ("http://mirror.example/k8s", false),
            ("http://10.0.0.1/", false),
            ("http://localhost.example/", false),
            ("http://127.0.0.1@mirror.example/", false),
            ("http://127.0.0.1.mirror.example/", false),
            ("", false),
        ] {
            assert_eq!(is_safe(url), safe, "{url}");
        }
    }
}
