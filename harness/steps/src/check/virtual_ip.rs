//! The `virtual-ip` check, which detects a missing or duplicated holder of the API's virtual IP.

use quorate_model::history::History;
use quorate_model::{Cluster, Evaluation, Moment, SymptomKind, Unknown};
use serde_json::json;

use super::definition::{CheckSpec, Definition, OverSsh, Requirement};
use super::key::{Key, keyword_check};
use super::observations;
use crate::constructors;

pub(super) static KEY: Key = keyword_check! {
    "virtual-ip": "held" => VirtualIpHeld,
    summary: "Exactly one machine holds the API's virtual IP",
    doc: "",
};

/// Exactly one machine holds the API's virtual IP.
#[derive(Debug, Clone)]
pub struct VirtualIpHeld;

impl Definition for VirtualIpHeld {
    fn spec(&self) -> CheckSpec<'_> {
        let instead =
            "write `api: { outage-below: 1m }`, because the virtual IP needs time to fail over";
        CheckSpec {
            instead_of_always: Some(instead),
            requires: Some(Requirement::VirtualIp),
            needs_ssh: Some(OverSsh::AddressCandidates),
            ..CheckSpec::new(
                SymptomKind::ApiUnavailable,
                "the virtual IP on exactly one machine",
            )
        }
    }

    fn evaluate(
        &self,
        cluster: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let mut holders = Vec::new();
        let mut unknowns = Vec::new();
        let names = cluster.address_candidates().map(|machine| &machine.name);
        for name in names.filter(|name| history.halted_state(name).is_none()) {
            let what = format!("the virtual IP on {name}");
            match observations::latest(
                &what,
                history.holds_virtual_ip.get(name),
                observations::MAX_RESPONSE_AGE,
                history,
                since,
            ) {
                Ok(held) if **held => holders.push(name.as_str()),
                Ok(_) => {}
                Err(unknown) => unknowns.push(unknown),
            }
        }
        if holders.len() > 1 {
            return Ok(Evaluation::fails(format!(
                "{} hold the virtual IP at the same time",
                holders.join(" and ")
            )));
        }
        match unknowns.into_iter().reduce(Unknown::and) {
            Some(unknown) => Err(unknown),
            None => Ok(Evaluation::from_problem(
                holders
                    .is_empty()
                    .then(|| "no machine holds the virtual IP".to_owned()),
            )),
        }
    }
}

impl constructors::Check {
    /// Exactly one machine holds the API's virtual IP.
    ///
    /// YAML: `virtual-ip: held`
    pub fn virtual_ip_held() -> Self {
        Self(json!({ "virtual-ip": "held" }))
    }
}

#[cfg(test)]
constructors::tests::documented![Check::virtual_ip_held()];
