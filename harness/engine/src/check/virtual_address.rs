//! Whether exactly one machine has the virtual address of the API.

use super::{Check, Definition, Doubt, Facts, Judgement, Key, evidence};
use crate::history::History;
use crate::model::Topology;
use crate::syntax::table::{Field, Words};

static HELD: Words<Check> = Words {
    what: "`held`",
    words: &[("held", Check::VirtualAddressHeld)],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "virtual-address: held",
        "Exactly one machine has the virtual address of the API",
        || HELD.schema(),
    )],
    decode: |given, problems| given.word("virtual-address", &HELD, problems),
};

pub(super) struct Held;

impl Definition for Held {
    fn facts(&self) -> Facts<'_> {
        let instead =
            "write `api: { outage-below: 15s }`, because the address needs some time to move";
        Facts {
            instead_of_always: Some(instead),
            ..Facts::new("the virtual address on exactly one machine")
        }
    }

    fn judge(
        &self,
        topology: &Topology,
        history: &History,
        since: f64,
    ) -> Result<Judgement, Doubt> {
        let mut holders = Vec::new();
        let mut doubts = Vec::new();
        let names = topology
            .address_candidates()
            .map(|machine| machine.name.as_str());
        for name in names.filter(|name| history.halted(name).is_none()) {
            let what = format!("the virtual address on {name}");
            match evidence::latest(
                &what,
                history.addressed.get(name),
                evidence::ANSWER,
                history,
                since,
            ) {
                Ok(held) if **held => holders.push(name),
                Ok(_) => {}
                Err(doubt) => doubts.push(doubt),
            }
        }
        if holders.len() > 1 {
            return Ok(Judgement::False(format!(
                "{} have the virtual address at the same time",
                holders.join(" and ")
            )));
        }
        match doubts.into_iter().reduce(Doubt::and) {
            Some(doubt) => Err(doubt),
            None => Ok(Judgement::unless(
                holders
                    .is_empty()
                    .then(|| "no machine has the virtual address".to_owned()),
            )),
        }
    }
}

use crate::written;
use serde_json::json;

impl written::Check {
    /// Exactly one machine has the virtual address of the API.
    ///
    /// YAML: `virtual-address: held`
    pub fn virtual_address_held() -> Self {
        Self(json!({ "virtual-address": "held" }))
    }
}
