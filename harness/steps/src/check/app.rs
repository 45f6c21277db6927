//! How limits and checks name an application, and during which faults its requests failed.

use std::collections::BTreeMap;
use std::net::IpAddr;

use http::Uri;
use quorate_model::event::Pod;
use quorate_model::history::{History, Request};
use quorate_model::text::quoted;
use quorate_model::{App, MachineName, Replicated};
use quorate_syntax::diagnostic::listed;
use quorate_syntax::table::{Field, Fields, Table, Words, text, text_schema};
use quorate_syntax::target::Scope;
use quorate_syntax::{Problems, duration, name, share, target};

use crate::fault;

const BELOW: Field = Field::optional(
    "outage-below: 10s",
    "Every outage of the application is shorter than this",
    duration::schema,
);
const SHARE: Field = Field::optional(
    "error-share-below: 1%",
    "The share of failed attempts, over the whole scenario, is smaller than this",
    share::schema,
);
const LATENCY: Field = Field::optional(
    "latency-p99-below: 1s",
    "The p99 latency of successful attempts, over the whole scenario, is lower than this",
    duration::schema,
);
pub(super) const FROM: Field = Field::optional(
    "from: worker1",
    "Node to send the requests from, in a pod. While it is off, none are sent. Default: this host",
    name::label_schema,
);
pub(super) const CONNECTION: Field = Field::optional(
    "connection: reused",
    "`new`: each attempt opens a connection. `reused`: one [stays open](#connections-that-stay-open) until it ends. Default: new",
    || IS_REUSED.schema(),
);

/// Whether requests reuse a connection.
pub(super) static IS_REUSED: Words<bool> = Words {
    what: "a kind of connection",
    words: &[("new", false), ("reused", true)],
};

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
        LATENCY,
        FROM,
        CONNECTION,
    ],
};
pub(super) static TCP: Table = Table {
    what: "`tcp`",
    fields: &[
        Field::required("address: db.example.com:5432", "Host and port", text_schema),
        BELOW,
        SHARE,
        FROM,
        CONNECTION,
    ],
};
pub(super) static LOOKUP: Table = Table {
    what: "`lookup`",
    fields: &[
        Field::required("name: shop.example.com", "Name to look up", text_schema),
        BELOW,
        SHARE,
        LATENCY,
        FROM,
    ],
};

/// Reads an application. `subject` is the key with its address.
pub(super) fn decode(
    subject: &Field,
    fields: &Fields<'_>,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<App> {
    let from = fields.read("from", problems, |n, p| target::decode_node(n, scope, p));
    let node = fields.get(subject.name)?;
    let address = text(node, problems)?;
    let uri: Uri = address.parse().unwrap_or_default();
    let (app, what, valid): (fn(String) -> App, _, _) = match subject.name {
        "url" | "http" => (
            App::Http,
            "url",
            matches!(uri.scheme_str(), Some("http" | "https")),
        ),
        "address" | "tcp" => (
            App::Tcp,
            "address",
            uri.scheme().is_none() && uri.port_u16().is_some(),
        ),
        _ => (
            App::Lookup,
            "name",
            uri.scheme().is_none() && uri.port().is_none(),
        ),
    };
    let host = uri.host().unwrap_or_default();
    if !valid || host.is_empty() {
        let problem = format!("{} is not a valid {what}", quoted(address));
        problems
            .error(&node.place, problem)
            .fix(format!("for example, write `{}`", subject.example));
        return None;
    }
    // Pods also know the names of Services.
    let is_service = fields.get("from").is_some() && host.contains(".svc");
    let is_inside = scope.has_machine(host) || host.parse::<IpAddr>().is_ok() || is_service;
    if scope.complete && !scope.attached && !is_inside {
        let machines = listed(scope.machines.keys().map(MachineName::as_str));
        problems
            .warning(
                &node.place,
                format!(
                    "{} is not a machine of the cluster, so no fault can affect it",
                    quoted(host)
                ),
            )
            .fix(format!(
                "name one of {machines}, or test your own cluster with the option `--cluster`"
            ));
    }
    let app = match app(address.to_owned()) {
        lookup @ App::Lookup(_) => lookup,
        app => with_connection(app, fields, problems)?,
    };
    Some(match from {
        Some(machine) => App::FromPod(Box::new(app), machine),
        None => app,
    })
}

/// The same application over a reused connection, if `connection` says so.
fn with_connection(app: App, fields: &Fields<'_>, problems: &mut Problems) -> Option<App> {
    let Some(node) = fields.get("connection") else {
        return Some(app);
    };
    if !IS_REUSED.decode(node, problems)? {
        return Some(app);
    }
    if app.address().starts_with("https:") {
        problems
            .error(&node.place, "Quorate cannot reuse a connection for HTTPS")
            .fix("use `tcp` with the host and port of this URL, which also notices a connection that hangs");
        return None;
    }
    Some(App::Reused(Box::new(app)))
}

/// The last error of these attempts, and how many failed during each fault.
pub(super) fn failures<'a>(
    tried: &(impl DoubleEndedIterator<Item = &'a Request> + Clone),
    history: &History,
) -> String {
    let error = tried
        .clone()
        .rfind(|request| !request.ok)
        .map_or("none", Request::why);
    let mut text = format!("last error: {error}");
    for fault in &history.faults {
        let until = fault.over.unwrap_or(history.now);
        let during = tried
            .clone()
            .filter(|request| request.done >= fault.begun && request.sent <= until);
        let failed = during.clone().filter(|request| !request.ok).count();
        if failed > 0 {
            let name = fault::describe(&fault.verb, &fault.machine);
            let pods = pods_on(&fault.machine, history);
            text += &format!("; during `{name}`, {failed} of {}{pods}", during.count());
        }
    }
    text
}

/// The share of each workload's pods that a machine runs.
fn pods_on(machine: &str, history: &History) -> String {
    let mut workloads: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    // Every machine has its own pod of a DaemonSet.
    let is_replica = |pod: &&Pod| {
        Replicated::WORDS
            .iter()
            .any(|(_, kind)| pod.owner.starts_with(&kind.owner("")))
    };
    for pod in history
        .pods
        .values()
        .filter(|pod| pod.is_live())
        .filter(is_replica)
    {
        let (here, all) = workloads.entry(&pod.owner).or_default();
        *here += usize::from(pod.node.as_deref() == Some(machine));
        *all += 1;
    }
    let shares = workloads.into_iter().filter(|(_, (here, _))| *here > 0);
    shares
        .map(|(owner, (here, all))| format!(" ({here} of {all} pods of {owner} are on {machine})"))
        .collect()
}
