//! The YAML syntax shared by `api`, `http`, `tcp`, `lookup`, `sites`, `journey` and `writes`.
//!
//! Each of these keys takes a mapping that describes a set of clients. If the mapping contains
//! thresholds such as `outage-below`, it is an entry of `always`. Otherwise, it is a check.

use quorate_model::text::quoted;
use quorate_model::{ClientId, MachineName, Role, StepTarget};
use quorate_syntax::table::{Field, Keywords, Table, boolean_schema, number_schema, text_schema};
use quorate_syntax::{
    Node, Problems, Scope, did_you_mean, duration, flow, name, percentage, target, text,
};
use serde_json::{Value as Json, json};

use super::exchange::{BODY, CONTAINS, MAX_REQUESTS, METHOD, STATUS};
use super::key::CheckYaml;
use super::{journey, site_selection};

pub(super) const OUTAGE: Field = Field::optional(
    "outage-below: 15s",
    "The downtime after each fault must be shorter than this. Partial failure counts in proportion, \
     and repeated outages add up",
    duration::schema,
);
const ERROR_RATE: Field = Field::optional(
    "error-rate-below: 5%",
    "The percentage of failed requests over the whole scenario must be below this. `0%` allows no \
     failures",
    percentage::schema,
);
const LATENCY: Field = Field::optional(
    "latency-p99-below: 2s",
    "The p99 latency of successful requests over the whole scenario must be below this",
    duration::schema,
);
const NONE_LOST: Field = Field::optional(
    "none-lost: true",
    "All acknowledged writes can be read back. Writes to the API must also be in order",
    true_schema,
);
const REFUSED_ABSENT: Field = Field::optional(
    "refused-absent: true",
    "Refused writes are never stored. Requires `of`",
    true_schema,
);

const NONE_REPEATED: Field = Field::optional(
    "none-repeated: true",
    "No write is stored more than once. Requires `of`",
    true_schema,
);
const ONE_PRIMARY: Field = Field::optional(
    "one-primary: true",
    "Two primaries never acknowledge writes at the same time. Requires `of`",
    true_schema,
);
const STALENESS: Field = Field::optional(
    "staleness-below: 5s",
    "Maximum read lag. With `5s`, a read must return every write acknowledged five or more \
     seconds earlier. Requires `of`",
    duration::schema,
);
const FROM: Field = Field::optional(
    "from: worker1",
    "Nodes to connect through, with one client for each. A client pauses while its node is \
     off. Default: one client on the host",
    target::schema,
);
const RATE: Field = Field::optional(
    "rate: 10",
    "Requests per second for each client. Default: 4, or 1 over a reused connection",
    || number_schema(1, MAX_REQUESTS),
);
const CONNECTION: Field = Field::optional(
    "connection: reused",
    "`new` opens a connection for each request. `reused` keeps one connection open for as long as \
     possible. Default: `new`, except that `api` thresholds cover both kinds",
    || IS_REUSED.schema(),
);
const HEADERS: Field = Field::optional(
    "headers: { Host: shop.example.com }",
    "HTTP headers to add or replace, such as `Host`",
    || json!({ "type": "object", "additionalProperties": text_schema() }),
);
const IS: Field = Field::optional(
    "is: unreachable",
    "`reachable`: each client's latest request succeeded. `unreachable`: each client's last eight \
     requests failed. Default: `reachable`",
    || IS_REACHABLE.schema(),
);

/// The keywords of `connection`. `true` means that requests reuse a connection.
pub(super) static IS_REUSED: Keywords<bool> = Keywords {
    display_name: "a connection mode",
    keywords: &[("new", false), ("reused", true)],
};
pub(super) static IS_REACHABLE: Keywords<bool> = Keywords {
    display_name: "`reachable` or `unreachable`",
    keywords: &[("reachable", true), ("unreachable", false)],
};

pub(super) fn true_schema() -> Json {
    json!({ "const": true })
}

/// The fields accepted by one kind of client.
pub(super) struct ClientSyntax {
    /// The fields of a check. The first one is also the short form: `api: reachable` means `api: {
    /// is: reachable }`.
    pub(super) check: Table,
    /// The fields of a threshold entry in `always`.
    pub(super) thresholds: Table,
}

pub(super) static API: ClientSyntax = ClientSyntax {
    check: Table {
        display_name: "`api`",
        fields: &[
            Field::optional(
                "is: unreachable",
                "`reachable`: the latest request succeeded. `unreachable`: the last eight \
                 requests failed. `balanced`: every master has served a request through the load \
                 balancer since the step began. Default: `reachable`",
                || json!({ "enum": ["reachable", "unreachable", "balanced"] }),
            ),
            Field::optional(
                "on: master2",
                "Masters whose API servers to query directly at `/readyz`. With `balanced`, the \
                 masters that must have served a request",
                target::schema,
            ),
            FROM,
            RATE,
            CONNECTION,
        ],
    },
    thresholds: Table {
        display_name: "`api`",
        fields: &[OUTAGE, ERROR_RATE, LATENCY, FROM, RATE, CONNECTION],
    },
};

const URL: Field = Field::optional(
    "url: http://master1:30080/",
    "URL to request. Machine names and `virtual-ip` resolve to their IP addresses",
    text_schema,
);
const INGRESS: Field = Field::optional(
    "ingress: shop",
    "Ingress to request instead of `url`, as `NAME` or `NAMESPACE/NAME`. Quorate finds its \
     address, host name and scheme",
    name::object_schema,
);
const HTTP_ROUTE: Field = Field::optional(
    "httproute: shop",
    "Like `ingress`, for a Gateway API HTTPRoute",
    name::object_schema,
);
const SERVICE: Field = Field::optional(
    "service: shop",
    "LoadBalancer or NodePort Service to connect to. A node port is reached through a node that \
     has no fault",
    name::object_schema,
);
const PATH: Field = Field::optional(
    "path: /health",
    "Path to request from an Ingress, HTTPRoute or Service. Default: `/`, or the shortest path for a journey",
    || json!({ "type": "string", "pattern": "^/" }),
);
const PORT: Field = Field::optional(
    "port: 8443",
    "Port or node port of `service`, whichever clients connect to. Default: the first suitable one",
    || number_schema(1, 65_535),
);
const CA: Field = Field::optional(
    "ca: ca.pem",
    "PEM file with the certificate authorities to trust for HTTPS. Default: those of the host",
    text_schema,
);
const INSECURE: Field = Field::optional(
    "insecure: true",
    "Accept any HTTPS certificate. Default: false",
    boolean_schema,
);
pub(super) static HTTP: ClientSyntax = ClientSyntax {
    check: Table {
        display_name: "`http`",
        fields: &[
            URL, INGRESS, HTTP_ROUTE, SERVICE, PATH, PORT, IS, FROM, RATE, CONNECTION, HEADERS, CA,
            INSECURE, METHOD, BODY, STATUS, CONTAINS,
        ],
    },
    thresholds: Table {
        display_name: "`http`",
        fields: &[
            URL, INGRESS, HTTP_ROUTE, SERVICE, PATH, PORT, OUTAGE, ERROR_RATE, LATENCY, FROM, RATE,
            CONNECTION, HEADERS, CA, INSECURE, METHOD, BODY, STATUS, CONTAINS,
        ],
    },
};

pub(super) static JOURNEY: ClientSyntax = {
    use journey::{ENV, HOST, NAME, RATE, RUN, TIMEOUT};
    ClientSyntax {
        check: Table {
            display_name: "`journey`",
            fields: &[
                NAME, RUN, URL, INGRESS, HTTP_ROUTE, SERVICE, PATH, PORT, HOST, ENV, TIMEOUT, IS,
                FROM, RATE,
            ],
        },
        thresholds: Table {
            display_name: "`journey`",
            fields: &[
                NAME, RUN, URL, INGRESS, HTTP_ROUTE, SERVICE, PATH, PORT, HOST, ENV, TIMEOUT,
                OUTAGE, ERROR_RATE, LATENCY, FROM, RATE,
            ],
        },
    }
};

const ADDRESS: Field = Field::optional(
    "address: master1:30432",
    "Host and port to connect to",
    text_schema,
);
pub(super) static TCP: ClientSyntax = ClientSyntax {
    check: Table {
        display_name: "`tcp`",
        fields: &[ADDRESS, SERVICE, PORT, IS, FROM, RATE],
    },
    thresholds: Table {
        display_name: "`tcp`",
        fields: &[
            ADDRESS, SERVICE, PORT, OUTAGE, ERROR_RATE, LATENCY, FROM, RATE,
        ],
    },
};

pub(super) static SITES: ClientSyntax = ClientSyntax {
    check: Table {
        display_name: "`sites`",
        fields: &[IS],
    },
    thresholds: Table {
        display_name: "`sites`",
        fields: &[
            OUTAGE,
            ERROR_RATE,
            LATENCY,
            site_selection::INCLUDE,
            site_selection::EXCLUDE,
            site_selection::RATE,
        ],
    },
};

const NAME: Field = Field::required(
    "name: kubernetes.default.svc",
    "DNS name to look up",
    text_schema,
);
pub(super) static LOOKUP: ClientSyntax = ClientSyntax {
    check: Table {
        display_name: "`lookup`",
        fields: &[NAME, IS, FROM, RATE],
    },
    thresholds: Table {
        display_name: "`lookup`",
        fields: &[NAME, OUTAGE, ERROR_RATE, LATENCY, FROM, RATE],
    },
};

const OF: Field = Field::optional(
    "of: db",
    "Name of an application in `clients`. Default: the Kubernetes API",
    name::label_schema,
);
const WRITERS: Field = Field::optional(
    "from: worker1",
    "Consider only the clients that connect through these nodes. Requires `of`. Default: all \
     clients",
    target::schema,
);
pub(super) static WRITES: ClientSyntax = ClientSyntax {
    check: Table {
        display_name: "`writes`",
        fields: &[
            Field::optional(
                "is: stopped",
                "`acknowledged`: each client's latest write succeeded. `stopped`: all writes have \
                 failed for at least 2 s. `present`: all acknowledged writes can be read back. \
                 Default: `acknowledged`",
                || json!({ "enum": ["acknowledged", "stopped", "present"] }),
            ),
            OF,
            WRITERS,
        ],
    },
    thresholds: Table {
        display_name: "`writes`",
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

static SHAPES: [(&str, &ClientSyntax); 7] = [
    ("api", &API),
    ("http", &HTTP),
    ("tcp", &TCP),
    ("lookup", &LOOKUP),
    ("sites", &SITES),
    (journey::KEY, &JOURNEY),
    ("writes", &WRITES),
];

/// Returns the keys of `table` that name a destination. A mapping must have exactly one of them.
pub(super) fn destinations(table: &Table) -> impl Iterator<Item = &'static Field> + Clone {
    let names = [URL, ADDRESS, NAME, INGRESS, HTTP_ROUTE, SERVICE].map(|field| field.name);
    let fields = table.fields.iter();
    fields
        .filter(move |field| names.contains(&field.name) && field.example != journey::NAME.example)
}

/// Returns the JSON Schema of `table`, extended to require one destination if it has several.
pub(super) fn table_schema(table: &Table) -> Json {
    let mut schema = table.schema();
    // A journey that is defined elsewhere needs none.
    if destinations(table).count() > 1 && !table.has("run") {
        let each = destinations(table).map(|field| json!({ "required": [field.name] }));
        schema["oneOf"] = each.collect();
    }
    schema
}

impl ClientSyntax {
    /// Returns the shape for a key such as `http`, or `None` if the key does not describe clients.
    pub(super) fn of(key: &str) -> Option<&'static Self> {
        SHAPES
            .iter()
            .find(|(name, _)| *name == key)
            .map(|(_, shape)| *shape)
    }

    /// Returns the JSON Schema of the check, in both its short and its long form.
    pub(super) fn schema(&self) -> Json {
        json!({ "anyOf": [(self.check.fields[0].schema)(), table_schema(&self.check)] })
    }

    /// Returns true if `value` is a check, as opposed to a set of thresholds.
    pub(super) fn is_check(&self, value: &Node) -> bool {
        let short = (self.check.fields[0].schema)();
        match (value.entries(), short["enum"].as_array()) {
            (Some(entries), _) => {
                !entries.is_empty() && entries.iter().all(|entry| self.check.has(&entry.key))
            }
            (None, Some(keywords)) => keywords.contains(&json!(value.scalar())),
            (None, None) => true,
        }
    }

    /// Expands the short form, rejects thresholds, and passes the remaining fields to `decode`.
    pub(super) fn read<T>(
        &self,
        yaml: &CheckYaml<'_>,
        problems: &mut Problems,
        decode: impl FnOnce(&CheckYaml<'_>, &mut Problems) -> Option<T>,
    ) -> Option<T> {
        let node = yaml.get(yaml.key)?.or_value_of(self.check.fields[0].name);
        let mut entries = node.entries()?.iter();
        if let Some(threshold) =
            entries.find(|entry| self.thresholds.has(&entry.key) && !self.check.has(&entry.key))
        {
            problems
                .error(
                    &threshold.place,
                    "thresholds apply to the whole scenario and cannot be used in a step",
                )
                .fix(format!(
                    "move `{}` with its thresholds to `always`",
                    yaml.key
                ));
            return None;
        }
        let node = journey::with_definition(yaml.key, &node, yaml.scope, problems)?;
        let fields = self.check.open(&node, problems)?;
        decode(&CheckYaml { fields, ..*yaml }, problems)
    }
}

/// Reports client settings that are written next to the client's key instead of inside its mapping,
/// as in `{ api: reachable, from: worker1 }`.
pub(super) fn check_nesting(node: &Node, problems: &mut Problems) -> Option<()> {
    let entries = node.entries().unwrap_or_default();
    let Some((client, shape)) = entries
        .iter()
        .find_map(|entry| Some((entry, ClientSyntax::of(&entry.key)?)))
    else {
        return Some(());
    };
    let mut misplaced = entries.to_vec();
    for entry in misplaced
        .iter_mut()
        .filter(|entry| entry.key == "on" && !shape.check.has("on"))
    {
        "from".clone_into(&mut entry.key);
    }
    misplaced.retain(|entry| shape.check.has(&entry.key) || shape.thresholds.has(&entry.key));
    let Some(first) = misplaced.first() else {
        return Some(());
    };
    let inside = client.value.or_value_of(shape.check.fields[0].name);
    let mut all = [inside.entries()?, &misplaced].concat();
    if all.iter().any(|entry| !shape.check.has(&entry.key)) {
        all.retain(|entry| entry.key != "is");
    }
    let all: Vec<String> = all.iter().map(flow::entry).collect();
    let moved = format!("{}: {{ {} }}", client.key, all.join(", "));
    let moved = quorate_syntax::yaml::conceal(&moved, first.place.source.directory());
    problems
        .error(
            &first.place,
            format!("this key belongs inside `{}`", client.key),
        )
        .fix(format!("write `{moved}`"));
    None
}

/// Decodes `from` for clients that start before the first step, and so cannot use selectors.
pub(crate) fn decode_from(
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Vec<MachineName>> {
    if let StepTarget::Machines(machines) = target::decode(node, scope, problems)?
        && !machines
            .iter()
            .any(|machine| matches!(scope.role(machine), Some(Role::Balancer | Role::Etcd)))
    {
        return Some(machines);
    }
    problems
        .error(
            &node.place,
            "`from` must name nodes that are known before the first step",
        )
        .fix("name masters or workers, or write `workers` or `nodes`");
    None
}

/// Decodes `of`, and returns the application's name and clients.
pub(super) fn decode_of<'a>(
    node: &Node,
    scope: &'a Scope,
    problems: &mut Problems,
) -> Option<(String, &'a [ClientId])> {
    let name = text(node, problems)?;
    let Some(clients) = scope.clients.get(name) else {
        let fix = did_you_mean(name, scope.clients.keys().map(String::as_str))
            .unwrap_or_else(|| "add it to `clients`, or remove `of` for writes to the API".into());
        problems
            .error(
                &node.place,
                format!("no clients are defined for {}", quoted(name)),
            )
            .fix(fix);
        return None;
    };
    Some((name.to_owned(), clients))
}
