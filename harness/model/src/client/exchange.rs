//! The settings of an HTTP probe that sends more than a GET, or expects more than a good status.

use serde::{Deserialize, Serialize};

use super::Header;

/// The request that an HTTP probe sends, and the response that it expects.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Exchange {
    /// The method, if the scenario names one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// The request's body. Like a header's value, it may be a secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body: Option<Header>,
    /// The only status that counts as a success. Default: any below 400.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Text that the response's body must contain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contains: Option<String>,
}

impl Exchange {
    /// Returns the method. As with curl, a body makes POST the default.
    pub fn method(&self) -> &str {
        let default = if self.body.is_some() { "POST" } else { "GET" };
        self.method.as_deref().unwrap_or(default)
    }

    /// Returns the keys and values that tell this client from others with the same destination.
    pub(super) fn settings(&self) -> impl Iterator<Item = (&'static str, String)> {
        let settings = [
            ("method", self.method.clone()),
            ("body", self.body.as_ref().map(|it| it.fingerprint.clone())),
            ("status", self.status.map(|status| status.to_string())),
            ("contains", self.contains.clone()),
        ];
        let settings = settings.into_iter();
        settings.filter_map(|(key, value)| Some((key, value?)))
    }
}
