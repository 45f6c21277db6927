//! The rule for URLs that Quorate downloads from.

use std::net::IpAddr;

use http::Uri;
use http::uri::Scheme;

/// Whether nobody can tamper with downloads from a site: it uses https or is on this host.
pub fn is_safe(url: &str) -> bool {
    let Ok(url) = url.parse::<Uri>() else {
        return false;
    };
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_here = || {
        host == "localhost"
            || host
                .parse::<IpAddr>()
                .is_ok_and(|address| address.is_loopback())
    };
    url.scheme() == Some(&Scheme::HTTPS) || is_here()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_https_and_this_host_are_safe() {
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
