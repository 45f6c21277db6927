//! `clients`: who writes to the user's applications while the steps run.

use std::sync::LazyLock;
use std::time::Duration;

use http::Uri;
use quorate_model::source::Place;
use quorate_model::text::{format_duration, quoted};
use quorate_model::{DEFAULT_NAMESPACE, Object, WorkloadPart};
use quorate_observers::client::{
    Address, Client, ClientSpec, Database, Endpoint, Factory, Kind, Protocol, SecretKey,
};
use quorate_syntax::command::CommandLocation;
use quorate_syntax::table::{Fields, TableUnion};
use quorate_syntax::{
    Field, Node, Problems, Scope, Table, at_most, command, did_you_mean, duration, name, number,
    number_schema, target, text, text_schema,
};
use serde_json::{Value as Json, json};

use crate::check::clients::decode_from;
use crate::constructors;

const MAX_APPLICATIONS: usize = 10;
/// The longest name that fits into the name of a table, with the id of the run.
const MAX_NAME_LENGTH: usize = 30;
const SENTINEL_PORT: u16 = 26379;
const MAX_WRITES: u32 = 1000;
const DEFAULT_WRITES: u32 = 4;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

const ADDRESS: Field = Field::optional(
    "address: kv.default.svc:7000",
    "Host and port of the application. The client finds them in `$HOST` and `$PORT`",
    text_schema,
);
const COMMON: [Field; 5] = [
    Field::optional(
        "read-address: db-ro.default.svc:5432",
        "Host and port of the reads for `staleness-below`. Default: those of the writes",
        text_schema,
    ),
    Field::optional(
        "from: workers",
        "Nodes that have a client each. Default: this host has one",
        target::schema,
    ),
    Field::optional(
        "password: { secret: db-app }",
        "Secret with the password. Your own client finds it in `$PASSWORD`",
        || PASSWORD.schema(),
    ),
    Field::optional(
        "rate: 200",
        "The most writes that each client sends in a second. Default: 4",
        || number_schema(1, MAX_WRITES),
    ),
    Field::optional(
        "timeout: 30s",
        "Time after which a write counts as unknown, and the client starts again. Default: 10s",
        duration::schema,
    ),
];

static PASSWORD: Table = Table {
    what: "`password`",
    fields: &[
        Field::required(
            "secret: db-app",
            "Name of the Secret, after its namespace and a slash unless that is `default`",
            name::object_schema,
        ),
        Field::optional(
            "key: redis-password",
            "Its key with the password. Default: password",
            text_schema,
        ),
    ],
};

static CLIENTS: LazyLock<TableUnion> = LazyLock::new(|| {
    let postgres = Field::required(
        "postgres: postgres://app@db-rw.default.svc/app",
        "URL of a PostgreSQL database in which the user may create a table",
        text_schema,
    );
    let redis = Field::required(
        "redis: redis://cache.default.svc",
        "URL of a Redis or Valkey",
        text_schema,
    );
    let sentinel = Field::optional(
        "sentinel: mymaster",
        "Name of the primary, if the URL is that of Sentinel",
        text_schema,
    );
    let command = Field::required(
        "command: ./client.py",
        "Your own client, which runs on this host in the directory of the scenario",
        text_schema,
    );
    let kinds: [&[Field]; 3] = [&[postgres], &[redis, sentinel], &[command, ADDRESS]];
    let table = |own: &[Field]| Table {
        what: "a client",
        fields: [own, &COMMON].concat().leak(),
    };
    TableUnion {
        what: "a client",
        example: "{ postgres: \"postgres://app@db-rw.default.svc/app\", from: workers }",
        tables: kinds.map(table).into(),
    }
});

/// The schema of `clients`.
pub fn schema() -> Json {
    json!({
        "type": "object",
        "propertyNames": name::label_schema(),
        "additionalProperties": CLIENTS.schema(),
    })
}

/// Reads the clients of all applications, and tells `scope` about them.
pub fn decode(node: &Node, scope: &mut Scope, problems: &mut Problems) -> Option<Vec<ClientSpec>> {
    let Some(entries) = node.entries() else {
        let fix = format!("for example, write `db: {}`", CLIENTS.example);
        node.expected("a mapping", problems).fix(fix);
        return None;
    };
    at_most(node, MAX_APPLICATIONS, "applications", problems)?;
    let mut specs = Vec::new();
    for entry in entries {
        if entry.key.len() > MAX_NAME_LENGTH {
            let fix = format!("use at most {MAX_NAME_LENGTH} characters");
            problems
                .error(&entry.place, "this name is too long")
                .fix(fix);
        }
        if scope.clients.contains_key(&entry.key) {
            let problem = format!("{} has clients already", quoted(&entry.key));
            problems
                .error(&entry.place, problem)
                .fix("choose another name");
        }
        name::check_label(&entry.key, "an application", &entry.place, problems);
        let spec = decode_one(&entry.key, &entry.value, scope, problems);
        let clients = spec.as_ref().map(ClientSpec::clients);
        scope
            .clients
            .insert(entry.key.clone(), clients.unwrap_or_default());
        specs.extend(spec);
    }
    Some(specs)
}

fn decode_one(
    name: &str,
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<ClientSpec> {
    let (key, fields) = CLIENTS.open(node, problems)?;
    let from = fields.read("from", problems, |n, p| decode_from(n, scope, p));
    let password = fields.read("password", problems, decode_password);
    let rate = fields.read("rate", problems, |n, p| number(n, 1, MAX_WRITES, p));
    let timeout = fields.read("timeout", problems, duration::decode);
    let (kind, address) = decode_kind(key, &fields, problems)?;
    let spec = ClientSpec {
        name: name.to_owned(),
        kind,
        address,
        read_address: fields.read("read-address", problems, decode_address),
        from: from.unwrap_or_default(),
        rate: rate.unwrap_or(DEFAULT_WRITES),
        timeout: timeout.unwrap_or(DEFAULT_TIMEOUT),
        password,
    };
    let uses = [
        (&spec, node.get("address").or(node.get(key))),
        (&spec.for_reads(), node.get("read-address")),
    ];
    for (spec, at) in uses
        .into_iter()
        .filter_map(|(spec, at)| Some((spec, &at?.place)))
    {
        if let Some((problem, fix)) = cannot_reach(spec, fields.get("from").is_some(), scope) {
            problems.error(at, problem).fix(fix);
            break;
        }
        if let Some(address) = &spec.address {
            check_service(address, at, scope, problems);
        }
    }
    if let Some((secret, at)) = spec.password.as_ref().zip(node.get("password")) {
        check_exists(
            &Object::core("Secret", &secret.namespace, &secret.name),
            &at.place,
            scope,
            problems,
        );
    }
    Some(spec)
}

fn decode_kind(
    key: &'static str,
    fields: &Fields<'_>,
    problems: &mut Problems,
) -> Option<(Kind, Option<Address>)> {
    let node = fields.get(key)?;
    let value = text(node, problems)?;
    let (protocol, example) = match key {
        "postgres" => (Protocol::Postgres, "postgres://USER@HOST:5432/DATABASE"),
        "redis" => (Protocol::Redis, "redis://HOST:6379"),
        _ => {
            let kind = Kind::Command(
                command::decode(node, CommandLocation::OnHost, problems)?,
                node.place.source.directory().to_owned(),
            );
            return match fields.get("address") {
                Some(address) => Some((kind, Some(decode_address(address, problems)?))),
                None => Some((kind, None)),
            };
        }
    };
    let Some((mut database, address)) = Database::parse(protocol, value) else {
        let fix = format!("write `{example}`, with one host and no other settings");
        problems
            .error(&node.place, "Quorate cannot use this URL")
            .fix(fix);
        return None;
    };
    if protocol == Protocol::Redis {
        database.sentinel = fields.read("sentinel", problems, text).map(str::to_owned);
    }
    Some((Kind::Database(database), Some(address)))
}

fn decode_address(node: &Node, problems: &mut Problems) -> Option<Address> {
    let fix = format!("for example, write `{}`", ADDRESS.example);
    node.parse("a host and a port", &fix, problems, |text| {
        let uri = text
            .parse::<Uri>()
            .ok()
            .filter(|it| it.scheme().is_none())?;
        Some(Address {
            host: uri.host()?.to_owned(),
            port: uri.port_u16()?,
        })
    })
}

fn decode_password(node: &Node, problems: &mut Problems) -> Option<SecretKey> {
    let fields = PASSWORD.open(node, problems)?;
    let key = fields.read("key", problems, |node, problems| {
        let fix = "write a key of the Secret, such as `password`";
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        node.parse("a key", fix, problems, |key| {
            key.chars().all(is_allowed).then_some(key)
        })
    });
    let secret = fields.read("secret", problems, |n, p| {
        name::decode_object(n, "Secret", p)
    })?;
    let (namespace, name) = secret
        .split_once('/')
        .unwrap_or((DEFAULT_NAMESPACE, &secret));
    Some(SecretKey {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        key: key.unwrap_or("password").to_owned(),
    })
}

/// Why the clients cannot reach their application, and the fix.
fn cannot_reach(
    spec: &ClientSpec,
    has_from: bool,
    scope: &Scope,
) -> Option<(String, &'static str)> {
    let Some(address) = &spec.address else {
        let problem = "Quorate must know the address to connect from a node".to_owned();
        let fix = "add `address: NAME.NAMESPACE.svc:PORT`, and connect to `$HOST` and `$PORT`";
        return has_from.then_some((problem, fix));
    };
    let host = quoted(&address.host);
    let asks_sentinel = match &spec.kind {
        Kind::Database(database) if database.protocol == Protocol::Redis => {
            Some(database.sentinel.is_some())
        }
        _ => None,
    };
    let is_inside = address.is_in_cluster() || scope.has_machine(&address.host);
    if address.is_in_cluster() && address.service().or(address.service_of_pod()).is_none() {
        Some((
            format!("{host} lacks a namespace"),
            "write `NAME.NAMESPACE.svc`, such as `db.default.svc`",
        ))
    } else if address.is_in_cluster() && !has_from {
        Some((
            format!("only nodes can reach {host}"),
            "add `from: workers`",
        ))
    } else if asks_sentinel == Some(true) && !has_from {
        Some((
            "only nodes can reach the servers that Sentinel names".to_owned(),
            "add `from: workers`",
        ))
    } else if asks_sentinel == Some(false) && address.port == SENTINEL_PORT {
        Some((
            "this is the port of Sentinel, which takes no writes".to_owned(),
            "add the name of the primary, such as `sentinel: mymaster`",
        ))
    } else if scope.complete && !scope.is_existing_cluster && !is_inside {
        // It could be the user's real database.
        let fix = "write `NAME.NAMESPACE.svc` for a Service, or the name of a machine";
        Some((format!("{host} is not in the test cluster"), fix))
    } else {
        None
    }
}

/// Reports a Service or a port that the workload does not have.
fn check_service(address: &Address, place: &Place, scope: &Scope, problems: &mut Problems) {
    // A pod has ports that its Service does not list.
    if let Some((namespace, name)) = address.service_of_pod() {
        let service = Object::core("Service", namespace, name);
        return check_exists(&service, place, scope, problems);
    }
    let Some((namespace, name)) = address.service() else {
        return;
    };
    let service = Object::core("Service", namespace, name);
    check_exists(&service, place, scope, problems);
    let parts = scope.workload.iter().flat_map(|it| &it.parts);
    let all = parts
        .filter_map(WorkloadPart::manifest)
        .flat_map(|it| &it.ports);
    let ports = Vec::from_iter(
        all.filter(|(of, _)| *of == service)
            .map(|(_, port)| port.to_string()),
    );
    if !ports.is_empty() && !ports.contains(&address.port.to_string()) {
        problems
            .error(
                place,
                format!("the Service `{name}` has no port {}", address.port),
            )
            .fix(format!("use one of its ports: {}", ports.join(", ")));
    }
}

/// Reports an object that will be missing when the clients start, as far as the manifests tell.
fn check_exists(object: &Object, place: &Place, scope: &Scope, problems: &mut Problems) {
    let Some(workload) = scope
        .workload
        .as_ref()
        .filter(|it| !it.has_unknown_objects() && !scope.is_existing_cluster)
    else {
        return;
    };
    let known = workload.names(&object.kind);
    let name = object.qualified_name();
    if known.contains(&name) {
        return;
    }
    let problem = format!("the workload has no {} {}", object.kind, quoted(&name));
    let fix = did_you_mean(&name, known.iter().map(String::as_str));
    // A pod with permissions may create it, and so may a person who uses the console.
    let may_appear = scope.runs
        || workload
            .objects()
            .any(|it| it.kind.ends_with("RoleBinding"));
    if may_appear {
        problems.warning(place, problem)
    } else {
        problems.error(place, problem)
    }
    .fix(fix.unwrap_or_else(|| "add a manifest that has it to `workload`".to_owned()));
}

impl constructors::Clients {
    fn of(settings: Json) -> Self {
        Self {
            settings,
            factory: None,
        }
    }

    fn with(mut self, key: &str, value: impl serde::Serialize) -> Self {
        self.settings[key] = json!(value);
        self
    }

    /// Clients of a PostgreSQL database in which the user may create a table. Needs the Cargo feature
    /// `postgres`.
    ///
    /// YAML: `postgres: postgres://app@master1:30432/app`
    pub fn postgres(url: &str) -> Self {
        Self::of(json!({ "postgres": url }))
    }

    /// Clients of a Redis or Valkey. Needs the Cargo feature `redis`.
    ///
    /// YAML: `redis: redis://master1:30379`
    pub fn redis(url: &str) -> Self {
        Self::of(json!({ "redis": url }))
    }

    /// Clients on these nodes that ask the Sentinel at `url` for the primary with this name. Needs the
    /// Cargo feature `redis`.
    ///
    /// YAML: `{ redis: "redis://master1:26379", sentinel: mymaster, from: workers }`
    pub fn sentinel(url: &str, primary: &str, nodes: impl Into<constructors::Target>) -> Self {
        Self::redis(url).with("sentinel", primary).from(nodes)
    }

    /// Your own program, which runs on this host and finds the application at `HOST:PORT`.
    ///
    /// YAML: `{ command: cat, address: "master1:30700" }`
    pub fn command(command: &str, address: &str) -> Self {
        Self::of(json!({ "command": command, "address": address }))
    }

    /// Your own [`Client`], for the application at `HOST:PORT`. It must connect to the endpoint that
    /// it gets.
    pub fn new<C: Client>(
        address: &str,
        create: impl Fn(Endpoint) -> C + Send + Sync + 'static,
    ) -> Self {
        // The factory takes the place of this command when the settings have been read.
        Self {
            factory: Some(Factory::new(create)),
            ..Self::command("true", address)
        }
    }

    /// Gives each of these nodes a client. By default, this host has one.
    ///
    /// YAML: `{ redis: "redis://cache.default.svc", from: workers }`
    pub fn from(self, nodes: impl Into<constructors::Target>) -> Self {
        self.with("from", nodes.into())
    }

    /// Reads from this `HOST:PORT` during the steps, for a limit on staleness.
    ///
    /// YAML: `{ redis: "redis://master1", read-address: "master2:6379" }`
    pub fn read_address(self, address: &str) -> Self {
        self.with("read-address", address)
    }

    /// Takes the password from a key of a Secret. Write `NAMESPACE/NAME` for one outside the
    /// `default` namespace.
    ///
    /// YAML: `{ redis: "redis://master1", password: { secret: cache, key: password } }`
    pub fn password_from(self, secret: &str, key: &str) -> Self {
        self.with("password", json!({ "secret": secret, "key": key }))
    }

    /// Lets each client send up to this many writes a second, from 1 to 1000. The default is 4.
    ///
    /// YAML: `{ redis: "redis://master1", rate: 200 }`
    pub fn rate(self, rate: constructors::Rate) -> Self {
        self.with("rate", rate)
    }

    /// After this time, a write counts as unknown. The default is 10 s.
    ///
    /// YAML: `{ redis: "redis://master1", timeout: 30s }`
    pub fn timeout(self, timeout: Duration) -> Self {
        self.with("timeout", format_duration(timeout))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::constructors::tests::assert_documented;
    use crate::constructors::{Clients, Rate, Target};

    #[test]
    fn constructors_equal_their_yaml() {
        let redis = || Clients::redis("redis://master1");
        let values = [
            Clients::postgres("postgres://app@master1:30432/app"),
            Clients::redis("redis://master1:30379"),
            Clients::sentinel("redis://master1:26379", "mymaster", Target::Workers),
            Clients::command("cat", "master1:30700"),
            Clients::redis("redis://cache.default.svc").from(Target::Workers),
            redis().read_address("master2:6379"),
            redis().password_from("cache", "password"),
            redis().rate(Rate::per_second(200)),
            redis().timeout(Duration::from_secs(30)),
        ];
        assert_documented(include_str!("clients.rs"), &values);
    }
}
