//! The one shape of `api`, `http`, `tcp`, `lookup` and `writes`: a mapping that says which clients
//! are meant. With limits, it is an entry of `always`. Without them, it is a check.

use quorate_model::text::quoted;
use quorate_model::{App, MachineName, Role, Target};
use quorate_syntax::table::{Field, Keywords, Table, number_schema, text_schema};
use quorate_syntax::{
    Node, Problems, Scope, did_you_mean, duration, flow, name, percentage, target, text,
};
use serde_json::{Value as Json, json};

use super::key::CheckYaml;

/// The most requests that a client sends in a second.
pub(super) const MAX_REQUESTS: u32 = 20;

pub(super) const OUTAGE: Field = Field::optional(
    "outage-below: 15s",
    "Every time in which a client has no success is shorter than this",
    duration::schema,
);
const ERROR_RATE: Field = Field::optional(
    "error-rate-below: 5%",
    "The share of failed requests, over the whole scenario, is smaller than this. `0%`: no request fails",
    percentage::schema,
);
const LATENCY: Field = Field::optional(
    "latency-p99-below: 2s",
    "The p99 latency of successful requests, over the whole scenario, is lower than this",
    duration::schema,
);
const NONE_LOST: Field = Field::optional(
    "none-lost: true",
    "All acknowledged writes can be read back. Those to the API are in order too",
    true_schema,
);
const REFUSED_ABSENT: Field = Field::optional(
    "refused-absent: true",
    "With `of`: no write that was refused can be read back",
    true_schema,
);

const NONE_REPEATED: Field = Field::optional(
    "none-repeated: true",
    "With `of`: no write is stored more than once",
    true_schema,
);
const ONE_PRIMARY: Field = Field::optional(
    "one-primary: true",
    "With `of`: two primaries never acknowledge writes at the same time",
    true_schema,
);
const STALENESS: Field = Field::optional(
    "staleness-below: 5s",
    "With `of`: no read misses a write that was acknowledged this long before the read began",
    duration::schema,
);
const FROM: Field = Field::optional(
    "from: worker1",
    "Nodes that have a client each, in a pod. A node that is off sends nothing. Default: this host has one",
    target::schema,
);
const RATE: Field = Field::optional(
    "rate: 10",
    "Requests that each client sends in a second. Default: 4, or 1 over a reused connection",
    || number_schema(1, MAX_REQUESTS),
);
const CONNECTION: Field = Field::optional(
    "connection: reused",
    "`new`: each request opens a connection. `reused`: one [stays open](#connections-that-stay-open) until it ends. Default: both for `api` thresholds, otherwise `new`",
    || IS_REUSED.schema(),
);
const HEADERS: Field = Field::optional(
    "headers: { Host: shop.example.com }",
    "Headers to add or replace, such as `Host`",
    || json!({ "type": "object", "additionalProperties": text_schema() }),
);
const IS: Field = Field::optional(
    "is: unreachable",
    "`reachable`: the latest request of each client succeeded. `unreachable`: its last eight have failed. Default: reachable",
    || IS_REACHABLE.schema(),
);

/// Whether requests reuse a connection.
pub(super) static IS_REUSED: Keywords<bool> = Keywords {
    what: "a kind of connection",
    keywords: &[("new", false), ("reused", true)],
};
pub(super) static IS_REACHABLE: Keywords<bool> = Keywords {
    what: "`reachable` or `unreachable`",
    keywords: &[("reachable", true), ("unreachable", false)],
};

pub(super) fn true_schema() -> Json {
    json!({ "const": true })
}

/// The keys of one kind of client.
pub(super) struct Shape {
    /// Those of its check. The first is the one whose value can stand for the whole mapping.
    pub(super) check: Table,
    /// Those of its limits.
    pub(super) thresholds: Table,
}

pub(super) static API: Shape = Shape {
    check: Table {
        what: "`api`",
        fields: &[
            Field::optional(
                "is: unreachable",
                "`reachable`: the latest request succeeded. `unreachable`: the last eight have failed. \
                 `balanced`: every master has answered a request through the balancer since the step began. Default: reachable",
                || json!({ "enum": ["reachable", "unreachable", "balanced"] }),
            ),
            Field::optional(
                "on: master2",
                "Masters whose API servers are asked directly, at `/readyz`. With `balanced`: the masters that must have answered",
                target::schema,
            ),
            FROM,
            RATE,
            CONNECTION,
        ],
    },
    thresholds: Table {
        what: "`api`",
        fields: &[OUTAGE, ERROR_RATE, LATENCY, FROM, RATE, CONNECTION],
    },
};

const URL: Field = Field::required(
    "url: http://master1:30080/",
    "URL that answers with a status below 400. The name of a machine stands for its address",
    text_schema,
);
pub(super) static HTTP: Shape = Shape {
    check: Table {
        what: "`http`",
        fields: &[URL, IS, FROM, RATE, CONNECTION, HEADERS],
    },
    thresholds: Table {
        what: "`http`",
        fields: &[
            URL, OUTAGE, ERROR_RATE, LATENCY, FROM, RATE, CONNECTION, HEADERS,
        ],
    },
};

const ADDRESS: Field =
    Field::required("address: db.example.com:5432", "Host and port", text_schema);
pub(super) static TCP: Shape = Shape {
    check: Table {
        what: "`tcp`",
        fields: &[ADDRESS, IS, FROM, RATE],
    },
    thresholds: Table {
        what: "`tcp`",
        fields: &[ADDRESS, OUTAGE, ERROR_RATE, LATENCY, FROM, RATE],
    },
};

const NAME: Field = Field::required("name: shop.example.com", "Name to look up", text_schema);
pub(super) static LOOKUP: Shape = Shape {
    check: Table {
        what: "`lookup`",
        fields: &[NAME, IS, FROM, RATE],
    },
    thresholds: Table {
        what: "`lookup`",
        fields: &[NAME, OUTAGE, ERROR_RATE, LATENCY, FROM, RATE],
    },
};

const OF: Field = Field::optional(
    "of: db",
    "Application in `clients` that the writes go to. Default: the API",
    name::label_schema,
);
const WRITERS: Field = Field::optional(
    "from: worker1",
    "With `of`: only the clients on these nodes. Default: all",
    target::schema,
);
pub(super) static WRITES: Shape = Shape {
    check: Table {
        what: "`writes`",
        fields: &[
            Field::optional(
                "is: stopped",
                "`acknowledged`: the latest write of each client succeeded. `stopped`: none has succeeded since the step began. \
                 `present`: all acknowledged writes can be read back. Default: acknowledged",
                || json!({ "enum": ["acknowledged", "stopped", "present"] }),
            ),
            OF,
            WRITERS,
        ],
    },
    thresholds: Table {
        what: "`writes`",
        fields: &[
            NONE_LOST,
            REFUSED_ABSENT,
            NONE_REPEATED,
            ONE_PRIMARY,
            STALENESS,
            OUTAGE,
            LATENCY,
            OF,
            WRITERS,
        ],
    },
};

static SHAPES: [(&str, &Shape); 5] = [
    ("api", &API),
    ("http", &HTTP),
    ("tcp", &TCP),
    ("lookup", &LOOKUP),
    ("writes", &WRITES),
];

impl Shape {
    /// The shape of the mapping under this key, if that is a client.
    pub(super) fn of(key: &str) -> Option<&'static Self> {
        SHAPES
            .iter()
            .find(|(name, _)| *name == key)
            .map(|(_, shape)| *shape)
    }

    /// The schema of its check.
    pub(super) fn schema(&self) -> Json {
        json!({ "anyOf": [(self.check.fields[0].schema)(), self.check.schema()] })
    }

    /// Whether a value has only the keys of a check, or is its short form.
    pub(super) fn is_check(&self, value: &Node) -> bool {
        let short = (self.check.fields[0].schema)();
        match (value.entries(), short["enum"].as_array()) {
            (Some(entries), _) => {
                !entries.is_empty() && entries.iter().all(|it| self.check.has(&it.key))
            }
            (None, Some(words)) => words.contains(&json!(value.scalar())),
            (None, None) => true,
        }
    }

    /// Checks the value of a check, and lets `decode` read its keys.
    pub(super) fn read<T>(
        &self,
        given: &CheckYaml<'_>,
        problems: &mut Problems,
        decode: impl FnOnce(&CheckYaml<'_>, &mut Problems) -> Option<T>,
    ) -> Option<T> {
        let node = given.get(given.key)?.or_value_of(self.check.fields[0].name);
        let mut entries = node.entries()?.iter();
        if let Some(limit) =
            entries.find(|it| self.thresholds.has(&it.key) && !self.check.has(&it.key))
        {
            problems
                .error(
                    &limit.place,
                    "a limit applies to the whole scenario, not to a step",
                )
                .fix(format!("move `{}` with its limits to `always`", given.key));
            return None;
        }
        let fields = self.check.open(&node, problems)?;
        decode(&CheckYaml { fields, ..*given }, problems)
    }
}

/// Reports keys that stand beside a client instead of within its mapping.
pub(super) fn check_nesting(node: &Node, problems: &mut Problems) -> Option<()> {
    let entries = node.entries().unwrap_or_default();
    let Some((client, shape)) = entries
        .iter()
        .find_map(|it| Some((it, Shape::of(&it.key)?)))
    else {
        return Some(());
    };
    let mut beside = entries.to_vec();
    for entry in beside
        .iter_mut()
        .filter(|it| it.key == "on" && !shape.check.has("on"))
    {
        "from".clone_into(&mut entry.key);
    }
    beside.retain(|it| shape.check.has(&it.key) || shape.thresholds.has(&it.key));
    let Some(first) = beside.first() else {
        return Some(());
    };
    let inside = client.value.or_value_of(shape.check.fields[0].name);
    let mut all = [inside.entries()?, &beside].concat();
    if all.iter().any(|it| !shape.check.has(&it.key)) {
        all.retain(|it| it.key != "is");
    }
    let all: Vec<String> = all.iter().map(flow::entry).collect();
    problems
        .error(
            &first.place,
            format!("this key belongs inside `{}`", client.key),
        )
        .fix(format!("write `{}: {{ {} }}`", client.key, all.join(", ")));
    None
}

/// Reads the nodes of clients that run from the first step on.
pub(crate) fn decode_from(
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Vec<MachineName>> {
    if let Target::Machines(machines) = target::decode(node, scope, problems)?
        && !machines
            .iter()
            .any(|it| matches!(scope.role(it), Some(Role::Balancer | Role::Etcd)))
    {
        return Some(machines);
    }
    problems
        .error(
            &node.place,
            "clients need nodes that are known before the first step",
        )
        .fix("name masters or workers, or write `workers` or `nodes`");
    None
}

/// Reads the name of an application that has clients.
pub(super) fn decode_of<'a>(
    node: &Node,
    scope: &'a Scope,
    problems: &mut Problems,
) -> Option<(String, &'a [App])> {
    let name = text(node, problems)?;
    let Some(clients) = scope.clients.get(name) else {
        let fix = did_you_mean(name, scope.clients.keys().map(String::as_str))
            .unwrap_or_else(|| "add it to `clients`, or remove `of` for writes to the API".into());
        problems
            .error(
                &node.place,
                format!("there are no clients of {}", quoted(name)),
            )
            .fix(fix);
        return None;
    };
    Some((name.to_owned(), clients))
}
