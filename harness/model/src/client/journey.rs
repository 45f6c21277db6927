//! A journey: a user's command that Quorate repeats, and whose executions count as requests.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{qualified_name, secret};

/// The journey that a [`Probe`](super::Probe) runs instead of sending a request itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Journey {
    /// The name in thresholds, reports and baselines.
    pub name: String,
    /// What an execution does. Events record only the name.
    #[serde(skip)]
    pub script: Arc<JourneyScript>,
}

/// The command of a journey, and what it needs to run.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct JourneyScript {
    /// The Bash command, which runs on the host.
    pub command: String,
    /// The working directory.
    pub directory: PathBuf,
    /// The environment variables that come from Secrets.
    pub env: BTreeMap<String, SecretKey>,
    /// The time after which an execution is killed.
    pub timeout: Duration,
}

impl JourneyScript {
    /// Returns the values to mask in the command's output. Its plain words are not among them,
    /// because they are also its messages.
    pub fn inputs(&self) -> Vec<String> {
        let mut values = secret::arguments(&self.command, &self.directory);
        values.retain(|value| secret::mixes_letters_and_digits(value));
        values.extend(secret::inputs(&self.command, &self.directory));
        values
    }
}

/// A value in a Secret.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretKey {
    /// The namespace of the Secret.
    pub namespace: String,
    /// The name of the Secret.
    pub name: String,
    /// The key in the Secret's data.
    pub key: String,
}

impl fmt::Display for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let secret = qualified_name(&self.namespace, &self.name);
        write!(f, "the key `{}` of the Secret {secret}", self.key)
    }
}
