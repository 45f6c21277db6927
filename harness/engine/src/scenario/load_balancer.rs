//! The balancer of a topology: the settings of HAProxy, or kube-vip instead.

use std::path::PathBuf;
use std::sync::Arc;

use minijinja::context;
use serde_json::Value as Json;

use crate::haproxy::{self, BadHaproxy, Haproxy};
use crate::model::{LoadBalancer, Role, Topology};
use crate::problem::Problem;
use crate::syntax::{
    Field, Node, Place, Problems, Scope, Source, Table, Words, duration, listed, number,
    number_schema, quoted, text, text_schema,
};

static CHECK: Words<&str> = Words {
    what: "a health check",
    words: &[("tcp", "tcp"), ("readyz", "readyz")],
};

/// HAProxy's algorithms that make sense for API servers.
static BALANCE: Words<&str> = Words {
    what: "a balancing algorithm",
    words: &[
        ("roundrobin", "roundrobin"),
        ("leastconn", "leastconn"),
        ("source", "source"),
        ("first", "first"),
    ],
};

fn count_schema() -> Json {
    number_schema(1, 100)
}

pub(super) static LOAD_BALANCER: Table = Table {
    what: "`load-balancer`",
    fields: &[
        Field::optional(
            "check: readyz",
            "Health check: `tcp` opens a connection, `readyz` asks the API server for `/readyz`. Default: tcp",
            || CHECK.schema(),
        ),
        Field::optional(
            "fall: 3",
            "Failed health checks in a row that take a server out. Default: 3",
            count_schema,
        ),
        Field::optional(
            "rise: 2",
            "Successful health checks in a row that bring a server back. Default: 2",
            count_schema,
        ),
        Field::optional(
            "balance: leastconn",
            "HAProxy's balancing algorithm. Default: roundrobin",
            || BALANCE.schema(),
        ),
        Field::optional("retries: 2", "HAProxy's `retries`. Default: 2", || {
            number_schema(0, 100)
        }),
        Field::optional(
            "connect-timeout: 3s",
            "HAProxy's `timeout connect`. Default: 3s",
            duration::schema,
        ),
        Field::optional(
            "client-timeout: 5s",
            "HAProxy's `timeout client`. Default: 5s",
            duration::schema,
        ),
        Field::optional(
            "server-timeout: 5s",
            "HAProxy's `timeout server`. Default: 5s",
            duration::schema,
        ),
        Field::optional(
            "template: haproxy.cfg",
            "A whole HAProxy configuration, which may have [tags](#template): a path relative to this file. Default: built in",
            text_schema,
        ),
        Field::optional(
            "kube-vip: bin/kube-vip",
            "The kube-vip program, statically linked: a path relative to this file. It runs on the masters instead of HAProxy and \
             keepalived, and the other keys have no effect",
            text_schema,
        ),
    ],
};

pub(super) fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<LoadBalancer> {
    let fields = LOAD_BALANCER.open(node, problems)?;
    let count = |name, least, default: u32, problems: &mut Problems| {
        fields
            .read(name, problems, |n, p| number(n, least, 100, p))
            .unwrap_or(default)
    };
    let milliseconds = |name, default, problems: &mut Problems| {
        fields
            .read(name, problems, duration::decode)
            .map_or(default, |timeout| timeout.as_millis())
    };
    let settings = context! {
        check => fields.read("check", problems, |n, p| CHECK.decode(n, p)).unwrap_or("tcp"),
        balance => fields.read("balance", problems, |n, p| BALANCE.decode(n, p)).unwrap_or("roundrobin"),
        fall => count("fall", 1, 3, problems),
        rise => count("rise", 1, 2, problems),
        retries => count("retries", 0, 2, problems),
        connect_timeout_ms => milliseconds("connect-timeout", 3000, problems),
        client_timeout_ms => milliseconds("client-timeout", 5000, problems),
        server_timeout_ms => milliseconds("server-timeout", 5000, problems),
    };
    let template = fields.read("template", problems, decode_template);
    let kube_vip = fields.read("kube-vip", problems, |n, p| decode_kube_vip(n, scope, p));
    Some(LoadBalancer {
        settings,
        template: template.filter(|_| kube_vip.is_none()),
        kube_vip,
    })
}

fn decode_kube_vip(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<PathBuf> {
    let written = text(node, problems)?;
    let path = node.place.source.folder().join(written);
    if scope.roles().balancer != Role::Master {
        let problem = "kube-vip runs on the masters, but this topology has a balancer";
        problems
            .error(&node.place, problem)
            .fix("extend `stacked-3-vip-on-masters`");
    } else if !path.is_file() {
        let fix = "write the path of a statically linked kube-vip, relative to this file";
        problems
            .error(&node.place, format!("there is no file {}", quoted(written)))
            .fix(fix);
    }
    Some(path)
}

fn decode_template(node: &Node, problems: &mut Problems) -> Option<Arc<Source>> {
    let path = node.place.source.folder().join(text(node, problems)?);
    crate::syntax::file::read_named(&path, &node.place, "template", problems)
}

/// Reports mistakes in the user's file.
pub(super) fn check_template(
    topology: &Topology,
    settings: &LoadBalancer,
    problems: &mut Problems,
) {
    let Some(template) = &settings.template else {
        return;
    };
    match Haproxy::of(topology, settings) {
        Ok(_) => {}
        Err(BadHaproxy::Config {
            line,
            problem: Problem { what: problem, fix },
        }) => {
            problems.error(&template.line(line), problem).fix(fix);
        }
        Err(BadHaproxy::Tag {
            range,
            problem: Problem { what: problem, fix },
        }) => {
            problems
                .error(&Place::new(template, range.start, range.end), problem)
                .fix(fix);
        }
        Err(BadHaproxy::Template(error)) => {
            let range = error.range().unwrap_or_default();
            let detail = error
                .detail()
                .map(|detail| format!(": {detail}"))
                .unwrap_or_default();
            let variables = haproxy::variables(topology, settings);
            let known: Vec<String> = variables
                .try_iter()
                .into_iter()
                .flatten()
                .map(|name| name.to_string())
                .collect();
            let known = listed(known.iter().map(String::as_str));
            problems
                .error(&Place::new(template, range.start, range.end), format!("{}{detail}", error.kind()))
                .fix(format!("correct this line; the variables are {known}, and each master has `name` and `ip`"));
        }
    }
}
