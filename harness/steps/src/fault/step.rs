//! A fault with its machines, as a step of a scenario.

use std::fmt;

use quorate_model::{FaultAction, Target};
use quorate_syntax::yaml::Node;
use quorate_syntax::{Problems, Scope, text};

use super::key::nodes_of;
use super::registry::{FaultActionExt, KEYS};
use super::rules::{describe, inverse, is_repetition, short_name};

/// A step that injects or reverts a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// What it does.
    pub verb: FaultAction,
    /// On which machines.
    pub on: Target,
    /// For `restore`: the name of the fault to end, unless it ends all.
    pub only: Option<String>,
    /// For the end of `while`, and for `revert` in Rust: the fault to end. Others with its name stay.
    pub undoes: Option<Box<FaultAction>>,
}

impl Fault {
    /// The step that ends just the fault that `step` has injected into these machines, unless it ends by itself.
    pub fn revert_on(&self, step: usize, on: Target) -> Option<Self> {
        let (verb, only) = match inverse(&self.verb)? {
            FaultAction::Start => (FaultAction::Start, None),
            _ => (FaultAction::Restore, Some(short_name(&self.verb))),
        };
        let undoes = Some(Box::new(self.verb.in_step(step)));
        Some(Self {
            verb,
            on,
            only,
            undoes,
        })
    }

    /// Whether this step leaves an active fault alone, because it undoes another one.
    pub fn spares(&self, active: &FaultAction) -> bool {
        self.undoes.as_ref().is_some_and(|it| {
            !is_repetition(active, it) || active.injected_by() != it.injected_by()
        })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(only) = &self.only {
            return write!(f, "restore {} (only {only})", self.on);
        }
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
    let only = value.get("only").and_then(|node| text(node, problems));
    Some(Fault {
        verb,
        on,
        only: only.map(str::to_owned),
        undoes: None,
    })
}
