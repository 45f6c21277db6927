//! Whether exactly one machine has the virtual address of the API.

use super::{Check, Definition, Facts, Judgement, Key};
use crate::history::{History, Seen};
use crate::model::Topology;
use crate::syntax::table::{Field, Words};

static HELD: Words<Check> = Words { what: "`held`", words: &[("held", Check::VirtualAddressHeld)] };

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
        let instead = "write `api: { outage-below: 15s }`, because the address needs some time to move";
        Facts { instead_of_always: Some(instead), ..Facts::new("the virtual address on exactly one machine") }
    }

    fn judge(&self, _: &Topology, history: &History, since: f64) -> Judgement {
        let reports: Vec<(&str, &Seen<bool>)> = history.addressed().collect();
        if reports.is_empty() {
            return Judgement::Unknown("no machine has said yet whether it has the virtual address".to_owned());
        }
        if let Some((machine, _)) = reports.iter().find(|(_, held)| held.at < since) {
            return Judgement::Unknown(format!(
                "{machine} has not said since the step began whether it has the virtual address"
            ));
        }
        let holders: Vec<&str> = reports.into_iter().filter(|(_, held)| ***held).map(|(machine, _)| machine).collect();
        match holders[..] {
            [_] => Judgement::Holds,
            [] => Judgement::NotYet("no machine has the virtual address".to_owned()),
            _ => Judgement::NotYet(format!("{} have the virtual address at the same time", holders.join(" and "))),
        }
    }
}
