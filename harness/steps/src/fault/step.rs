//! A fault with its machines, as a step of a scenario.

use std::fmt;

use quorate_model::{FaultAction, Target};
use quorate_syntax::target::earlier_selection;
use quorate_syntax::yaml::Node;
use quorate_syntax::{Problems, Scope, text};

use super::key::nodes_of;
use super::{KEYS, inverse, spec};

/// A step that injects or reverts a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// What it does.
    pub verb: FaultAction,
    /// On which machines.
    pub on: Target,
    /// The [`Target::Chosen`] that the step names, if any. In the console and in Rust, `on` has only
    /// its machines.
    pub earlier_selection: Option<Target>,
    /// For `restore`: the name of the fault to end, unless it ends all.
    pub only: Option<String>,
    /// For `restore`: the faults that stay.
    pub spared: SparedFaults,
}

/// The faults that a `restore` leaves alone on its machines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SparedFaults {
    /// These, which may be none.
    These(Vec<FaultAction>),
    /// All but this one: for `revert` in Rust.
    AllBut(Box<FaultAction>),
}

impl Fault {
    /// The step that ends just the fault that `step` has injected into these machines, unless it ends by itself.
    pub fn revert_on(&self, step: usize, on: Target) -> Option<Self> {
        let verb = inverse(&self.verb)?;
        let only = verb.is_restore().then(|| self.verb.short_name().to_owned());
        Some(Self {
            verb,
            on,
            earlier_selection: None,
            only,
            spared: SparedFaults::AllBut(Box::new(self.verb.in_step(step))),
        })
    }

    /// Whether this step leaves an active fault alone.
    pub fn spares(&self, active: &FaultAction) -> bool {
        match &self.spared {
            SparedFaults::These(faults) => faults.contains(active),
            SparedFaults::AllBut(ended) => {
                !active.repeats(ended) || active.injected_by != ended.injected_by
            }
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(only) = &self.only {
            return write!(f, "restore {} (only {only})", self.on);
        }
        match &self.verb.pods {
            // Their nodes go without saying.
            Some(pods) if self.on == nodes_of(pods.clone(), &spec(&self.verb)) => {
                write!(f, "{}{}", self.verb, self.verb.suffix())
            }
            _ => f.write_str(&self.verb.describe(&self.on)),
        }
    }
}

/// Reads the value of a step that injects or reverts a fault.
pub fn decode(key: &str, value: &Node, scope: &Scope, problems: &mut Problems) -> Option<Fault> {
    let key = KEYS.iter().find(|known| known.name() == key)?;
    let (verb, on) = key.decode(value, scope, problems)?;
    let only = value.get("only").and_then(|node| text(node, problems));
    let target = value.get("on").unwrap_or(value).scalar();
    Some(Fault {
        verb,
        on,
        earlier_selection: target.and_then(|word| earlier_selection(word, scope)),
        only: only.map(str::to_owned),
        spared: SparedFaults::These(Vec::new()),
    })
}
