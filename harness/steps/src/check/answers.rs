//! Whether an application answers, over HTTP or TCP. The client is the one that limits use.

use quorate_model::history::History;
use quorate_model::{App, Doubt, Judgement, Obstacle, Topology};
use quorate_syntax::Problems;
use quorate_syntax::table::{Field, text_schema};
use serde_json::json;

use super::definition::{CheckSpec, Definition};
use super::key::{Given, Key};
use super::statement::Check;
use super::{app, evidence};
use crate::written;

pub(super) static HTTP: Key = Key {
    fields: &[
        Field::required(
            "http: \"http://master1:30080/\"",
            "The latest request to this URL of an [application](#applications) got a status below 400",
            text_schema,
        ),
        app::FROM,
        app::CONNECTION,
    ],
    decode: |given, problems| decode(&HTTP, given, problems),
};

pub(super) static TCP: Key = Key {
    fields: &[
        Field::required(
            "tcp: \"master1:30080\"",
            "The latest attempt to connect to this host and port succeeded",
            text_schema,
        ),
        app::FROM,
        app::CONNECTION,
    ],
    decode: |given, problems| decode(&TCP, given, problems),
};

fn decode(key: &Key, given: &Given<'_>, problems: &mut Problems) -> Option<Check> {
    let subject = &key.fields[0];
    if let Some(limits) = given.get(subject.name).filter(|it| it.entries().is_some()) {
        let example = subject.example;
        let fix = format!("write `{example}`, or move limits such as `outage-below` to `always`");
        limits.expected("an address", problems).fix(fix);
        return None;
    }
    let app = app::decode(subject, &given.fields, given.scope, problems)?;
    Some(Check::new(Answers(app)))
}

/// The latest attempt to use an application succeeded.
#[derive(Debug)]
struct Answers(App);

impl Definition for Answers {
    fn spec(&self) -> CheckSpec<'_> {
        CheckSpec {
            app: Some(&self.0),
            ..CheckSpec::new(format!("an answer from {}", self.0))
        }
    }

    fn judge(&self, _: &Topology, history: &History, since: f64) -> Result<Judgement, Doubt> {
        let Self(app) = self;
        if let App::FromPod(_, machine) = app
            && history.halted(machine.as_str()).is_some()
        {
            let reason = format!("{machine} is down, so its pods send no requests");
            return Err(Doubt::new(Obstacle::Cluster, reason));
        }
        let what = format!("attempt to use {app}");
        let (last, _) = evidence::requests(&what, history.app(app), history, since)
            .map_err(|doubt| self.explain(doubt, history, since))?;
        Ok(Judgement::unless(
            (!last.ok).then(|| format!("{app} does not work: {}", last.why())),
        ))
    }
}

impl Answers {
    /// Why the client has sent no requests, if it has said so.
    fn explain(&self, doubt: Doubt, history: &History, since: f64) -> Doubt {
        let unsent = history.unsent.get(&self.0.to_string());
        let latest = unsent.and_then(|all| all.last());
        match latest.filter(|it| it.at >= doubt.since.unwrap_or(since)) {
            Some(latest) => Doubt {
                since: doubt.since,
                ..Doubt::clone(latest)
            },
            None => doubt,
        }
    }
}

impl written::Check {
    /// The latest request to this URL got a status below 400. The name of a machine stands for its
    /// address.
    ///
    /// YAML: `http: "http://master1:30080/"`
    pub fn http(url: impl Into<String>) -> Self {
        Self(json!({ "http": url.into() }))
    }

    /// The latest attempt to connect to this host and port succeeded.
    ///
    /// YAML: `tcp: "master1:30080"`
    pub fn tcp(address: impl Into<String>) -> Self {
        Self(json!({ "tcp": address.into() }))
    }

    /// The latest attempt of this HTTP or TCP traffic succeeded. It can come from a pod, and reuse
    /// its connection. The first check of some traffic starts it, so expect it once before a fault.
    ///
    /// YAML: `{ http: "http://master1:30080/", from: worker1, connection: reused }`
    pub fn answered(traffic: written::Traffic) -> Self {
        let mut check = traffic.0;
        for (key, subject) in [("http", "url"), ("tcp", "address")] {
            let parameters = check.get_mut(key).and_then(|it| it.as_object_mut());
            if let Some(parameters) = parameters {
                let address = parameters.remove(subject);
                return Self(written::merged(json!({ key: address }), json!(parameters)));
            }
        }
        // The decoder refuses other traffic.
        Self(check)
    }
}

#[cfg(test)]
mod tests {
    use crate::written::tests::assert_documented;
    use crate::written::{Check, Traffic};

    #[test]
    fn constructors_equal_their_yaml() {
        let traffic = Traffic::http("http://master1:30080/").in_pod_on("worker1");
        let values = [
            Check::http("http://master1:30080/"),
            Check::tcp("master1:30080"),
            Check::answered(traffic.over_reused_connection()),
        ];
        assert_documented(include_str!("answers.rs"), &values);
    }
}
