//! The `outages: over` check, which waits for the end of every outage that can end by itself.

use quorate_diagnosis::RequestPath;
use quorate_model::history::History;
use quorate_model::{ClientId, Cluster, Evaluation, Moment, SymptomKind, Unknown};
use quorate_syntax::{Field, Keywords};

use super::definition::{CheckSpec, Definition};
use super::key::Key;
use super::{Check, app, observations};

/// The number of requests in a row that must succeed, because a share of them may still fail.
const SUCCESSES: usize = 20;

static OVER: Keywords<()> = Keywords {
    display_name: "`over`",
    keywords: &[("over", ())],
};

pub(super) static KEY: Key = Key {
    fields: &[Field::required(
        "outages: over",
        "Every site and journey works again, or only the return of a node can end its outage",
        || OVER.schema(),
    )],
    doc: "",
    decode: |yaml, problems| {
        OVER.decode(yaml.get("outages")?, problems)?;
        Some(Check::new(Settled([ClientId::ALL_SITES])))
    },
};

#[derive(Debug)]
struct Settled([ClientId; 1]);

impl Definition for Settled {
    fn spec(&self) -> CheckSpec<'_> {
        CheckSpec {
            required_clients: &self.0,
            instead_of_always: Some("limit outages with `sites: { outage-below: 30s }`"),
            ..CheckSpec::new(
                SymptomKind::RequestsFailed,
                "an end to every outage that can end by itself".to_owned(),
            )
        }
    }

    fn evaluate(
        &self,
        _: &Cluster,
        history: &History,
        since: Moment,
    ) -> Result<Evaluation, Unknown> {
        let mut paths = None;
        let mut each = Vec::new();
        let journeys = history.clients.logs().keys().filter(|client| {
            client.journey().is_some()
                && observations::running_since(client, history, since).is_some()
        });
        for client in history.sites.expand(&self.0).iter().chain(journeys) {
            let what = format!("request to {client}");
            let requests = history.clients.requests_of(client);
            // Earlier requests count too, once there is a current one.
            let _current = observations::requests(&what, requests, history, since)?;
            let mut recent = requests.iter().rev().take(SUCCESSES);
            let problem = match recent.find(|request| !request.ok) {
                None => None,
                Some(failed) => {
                    let mut paths = paths
                        .get_or_insert_with(|| RequestPath::of_clients(history))
                        .iter();
                    let is_stuck = paths
                        .any(|(other, path)| *other == client && path.awaits_node(history.now));
                    (!is_stuck).then(|| format!("{client} is failing: {}", failed.error_message()))
                }
            };
            each.push(Evaluation::from_problem(problem).with(app::symptom_of(client)));
        }
        Ok(Evaluation::all(each))
    }
}

impl crate::constructors::Check {
    /// Every site and journey works again, or only the return of a node can end its outage.
    ///
    /// YAML: `outages: over`
    pub fn outages_over() -> Self {
        Self(serde_json::json!({ "outages": "over" }))
    }
}

#[cfg(test)]
mod tests {
    use crate::constructors::Check;
    use crate::constructors::tests::assert_documented;

    #[test]
    fn constructors_equal_their_yaml() {
        assert_documented(include_str!("settled.rs"), &[Check::outages_over()]);
    }
}
