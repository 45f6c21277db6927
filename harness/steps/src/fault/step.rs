//! A fault with its machines, as a step of a scenario.

use std::fmt;

use quorate_model::{Target, Verb};
use quorate_syntax::Problems;
use quorate_syntax::target::Scope;
use quorate_syntax::yaml::Node;

use super::key::nodes_of;
use super::registry::{KEYS, VerbExt};
use super::rules::describe;

/// A step that injects or reverts a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// What it does.
    pub verb: Verb,
    /// On which machines.
    pub on: Target,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let spec = self.verb.spec();
        match spec.pods {
            // Their nodes go without saying.
            Some(pods) if self.on == nodes_of(pods.clone()) => {
                write!(f, "{} {pods}{}", spec.name, spec.details)
            }
            _ => f.write_str(&describe(&self.verb, &self.on)),
        }
    }
}

/// Reads the value of a step that injects or reverts a fault.
pub fn decode(key: &str, value: &Node, scope: &Scope, problems: &mut Problems) -> Option<Fault> {
    let key = KEYS.iter().find(|known| known.name() == key)?;
    let (verb, on) = key.decode(value, scope, problems)?;
    Some(Fault { verb, on })
}
