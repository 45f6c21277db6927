//! Limits on the outages and errors of applications.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use http::Uri;

use super::api::{long_outage, too_many_failures};
use super::{Replicated, Share, Violation};
use crate::event::Pod;
use crate::fault;
use crate::history::History;
use crate::model::{App, MachineName};
use crate::syntax::duration::{self, format_duration};
use crate::syntax::problem::{Problems, listed, quoted};
use crate::syntax::table::{Field, Fields, Table, text, text_schema};
use crate::syntax::target::{self, Scope};
use crate::syntax::{name, share};

const BELOW: Field =
    Field::optional("outage-below: 10s", "Every outage of the application is shorter than this", duration::schema);
const SHARE: Field = Field::optional(
    "error-share-below: 1%",
    "The share of failed attempts, over the whole scenario, is smaller than this",
    share::schema,
);
const FROM: Field = Field::optional(
    "from: worker1",
    "Node to send the requests from, in a pod. While it is off, none are sent. Default: this host",
    name::label_schema,
);

pub(super) static HTTP: Table = Table {
    what: "`http`",
    fields: &[
        Field::required(
            "url: http://master1:30080/",
            "URL that answers with a status below 400. The name of a machine stands for its address",
            text_schema,
        ),
        BELOW,
        SHARE,
        FROM,
    ],
};
pub(super) static TCP: Table = Table {
    what: "`tcp`",
    fields: &[Field::required("address: db.example.com:5432", "Host and port", text_schema), BELOW, SHARE, FROM],
};
pub(super) static LOOKUP: Table = Table {
    what: "`lookup`",
    fields: &[Field::required("name: shop.example.com", "Name to look up", text_schema), BELOW, SHARE, FROM],
};

/// Reads the application that limits are about.
pub(super) fn decode(table: &Table, fields: &Fields<'_>, scope: &Scope, problems: &mut Problems) -> Option<App> {
    let from = fields.read("from", problems, |n, p| target::decode_node(n, scope, p));
    let subject = &table.fields[0];
    let node = fields.get(subject.name)?;
    let address = text(node, problems)?;
    let uri: Uri = address.parse().unwrap_or_default();
    let (app, valid): (fn(String) -> App, _) = match subject.name {
        "url" => (App::Http, matches!(uri.scheme_str(), Some("http" | "https"))),
        "address" => (App::Tcp, uri.scheme().is_none() && uri.port_u16().is_some()),
        _ => (App::Lookup, uri.scheme().is_none() && uri.port().is_none()),
    };
    let host = uri.host().unwrap_or_default();
    if !valid || host.is_empty() {
        let problem = format!("{} is not a valid {}", quoted(address), subject.name);
        problems.error(&node.place, problem).fix(format!("for example, write `{}`", subject.example));
        return None;
    }
    // Pods also know the names of Services.
    let is_service = from.is_some() && host.contains(".svc");
    let is_inside = scope.has_machine(host) || host.parse::<IpAddr>().is_ok() || is_service;
    if scope.complete && !scope.attached && !is_inside {
        let machines = listed(scope.machines.keys().map(MachineName::as_str));
        problems
            .warning(
                &node.place,
                format!("{} is not a machine of the cluster, so no fault can affect it", quoted(host)),
            )
            .fix(format!("name one of {machines}, or test your own cluster with the option `--cluster`"));
    }
    let app = app(address.to_owned());
    Some(match from {
        Some(machine) => App::FromPod(Box::new(app), machine),
        None => app,
    })
}

/// An outage of an application that is too long, if there is one.
pub(super) fn outage(app: &App, bound: Duration, history: &History, since: f64) -> Option<Violation> {
    let (outage, error) = long_outage(history.apps.get(&app.to_string())?, bound, history, since)?;
    let (seconds, limit) = (outage.seconds(), format_duration(bound));
    let message = format!("{app} did not work for {seconds:.1} s (limit {limit}); last error: {error}");
    Some(Violation { message, began: Some(outage.start) })
}

/// Describes the share of failed attempts if it is too large, and during which faults they failed.
pub(super) fn error_share(app: &App, bound: Share, history: &History, since: f64) -> Option<Violation> {
    let all = history.apps.get(&app.to_string())?;
    let tried = || all.iter().filter(|request| request.sent >= since);
    let mut violation = too_many_failures(&format!("the attempts to use {app}"), tried(), bound)?;
    let error = tried().rfind(|request| !request.ok).and_then(|it| it.error.as_deref());
    violation.message += &format!("; last error: {}", error.unwrap_or("none"));
    for fault in &history.faults {
        let until = fault.over.unwrap_or(history.now);
        let during = tried().filter(|request| request.done >= fault.begun && request.sent <= until);
        let (failed, all) = (during.clone().filter(|request| !request.ok).count(), during.count());
        if failed > 0 {
            let (name, pods) = (fault::describe(&fault.verb, &fault.machine), pods_on(&fault.machine, history));
            violation.message += &format!("; during `{name}`, {failed} of {all}{pods}");
        }
    }
    Some(violation)
}

/// The share of each workload's pods that a machine runs.
fn pods_on(machine: &str, history: &History) -> String {
    let mut workloads: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    // Every machine has its own pod of a DaemonSet.
    let is_replica = |pod: &&Pod| Replicated::WORDS.iter().any(|(_, kind)| pod.owner.starts_with(&kind.owner("")));
    for pod in history.pods.values().filter(|pod| !pod.terminating).filter(is_replica) {
        let (here, all) = workloads.entry(&pod.owner).or_default();
        *here += usize::from(pod.node.as_deref() == Some(machine));
        *all += 1;
    }
    let shares = workloads.into_iter().filter(|(_, (here, _))| *here > 0);
    shares.map(|(owner, (here, all))| format!(" ({here} of {all} pods of {owner} are on {machine})")).collect()
}
