//! Invariants: checks and limits that must hold for the whole scenario, and how they are written.
//! `limit` judges them.

use std::fmt;
use std::time::Duration;

use quorate_model::event::names;
use quorate_model::history::{History, Request, SHORTEST_OUTAGE};
use quorate_model::text::format_duration;
use quorate_model::{App, Role};
use quorate_observe::probe::ANSWER_TIMEOUT;
use quorate_syntax::diagnostic::listed;
use quorate_syntax::share::Share;
use quorate_syntax::table::{Field, Fields, Table, Words, list};
use quorate_syntax::target::Scope;
use quorate_syntax::yaml::Node;
use quorate_syntax::{Problems, beside, duration, known_failure, name, share, target};
use serde_json::{Value as Json, json};

use super::except::Exception;
use super::statement::Check;
use super::{api, app, clients, except, registry, writes};
use crate::written;

/// An invariant with its line in the scenario.
#[derive(Debug, Clone)]
pub struct Always {
    /// What must hold.
    pub invariant: Invariant,
    /// Its line, from 1.
    pub line: u32,
    /// The link to the open bug that violates it.
    pub known_failure: Option<String>,
    /// What it leaves out.
    pub except: Vec<Exception>,
}

impl Always {
    /// Whether it applies only from its first success on.
    pub fn starts_up(&self) -> bool {
        self.except.iter().any(Exception::is_start_up)
    }
}

/// Its title, which identifies it in events.
impl fmt::Display for Always {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.invariant.fmt(f)?;
        if self.except.is_empty() || self.invariant.is_about_each_write() {
            return Ok(());
        }
        let all: Vec<String> = self.except.iter().map(Exception::to_string).collect();
        write!(f, ", except {}", all.join(", and "))
    }
}

/// A statement that must be true for the whole scenario.
#[derive(Debug, Clone, PartialEq)]
pub enum Invariant {
    /// Every interruption is shorter than this.
    OutageBelow(Traffic, Duration),
    /// The share of failed requests is smaller than this.
    ErrorShareBelow(Traffic, Share),
    /// The p99 latency is lower than this.
    LatencyBelow(Traffic, Duration),
    /// No acknowledged write to this application, or to the API, is missing at the end. Those to
    /// the API are in order too.
    WritesNoneLost(Traffic),
    /// This application has stored no write that it has refused.
    RefusedAbsent(Traffic),
    /// The watch through the balancer delivers every acknowledged write.
    WatchNoneMissed,
    /// The watch through the balancer delivers nothing twice.
    WatchNoneRepeated,
    /// No container crashes.
    NoneCrashed,
    /// A check is always true, and is evaluated at least once.
    Stays(Check),
}

/// How an invariant is violated.
#[derive(Debug, Clone, PartialEq)]
pub struct Violation {
    /// What is wrong.
    pub message: String,
    /// When this began, in seconds of the run, if that is known: the time of the first bad
    /// request, or the start of the gap.
    pub began: Option<f64>,
}

impl From<String> for Violation {
    fn from(message: String) -> Self {
        Self {
            message,
            began: None,
        }
    }
}

/// What clients do all the time.
#[derive(Debug, Clone, PartialEq)]
pub enum Traffic {
    /// Requests to the API through the balancer.
    Api,
    /// Writes through the balancer.
    Writes,
    /// A long watch of these writes.
    Watch,
    /// Attempts to use an application.
    App(App),
    /// The writes of these clients to the application with this name.
    Clients(String, Vec<App>),
    /// Requests to the API from these workers, each through its own balancer.
    Workers(Vec<App>),
}

static TRUE: Words<()> = Words {
    what: "`true`",
    words: &[("true", ())],
};

fn true_schema() -> Json {
    json!({ "const": true })
}

static API: Table = Table {
    what: "`api`",
    fields: &[
        Field::optional(
            "outage-below: 15s",
            "Every outage of the API is shorter than this",
            duration::schema,
        ),
        Field::optional(
            "error-share-below: 5%",
            "The share of failed requests, over the whole scenario, is smaller than this",
            share::schema,
        ),
        Field::optional(
            "latency-p99-below: 2s",
            "The p99 latency of successful requests, over the whole scenario, is lower than this",
            duration::schema,
        ),
        Field::optional(
            "connection: reused",
            "`new`: each request opens a connection. `reused`: they share one until it fails, like those of a kubelet. Default: new",
            || app::IS_REUSED.schema(),
        ),
        Field::optional(
            "from: worker1",
            "Node whose pods send the requests, through the Service `kubernetes`. None are sent while the node is off. \
             Default: this host, through the balancer",
            name::label_schema,
        ),
    ],
};
static WRITES: Table = Table {
    what: "`writes`",
    fields: &[
        Field::optional(
            "none-lost: true",
            "All acknowledged writes can be read back, in order",
            true_schema,
        ),
        Field::optional(
            "pause-below: 10s",
            "Every time in which no write is acknowledged is shorter than this",
            duration::schema,
        ),
        Field::optional(
            "latency-p99-below: 500ms",
            "The p99 latency of acknowledged writes, over the whole scenario, is lower than this",
            duration::schema,
        ),
    ],
};
static WRITES_OF: Table = Table {
    what: "`writes` with `of`",
    fields: &[
        Field::required(
            "of: db",
            "Application in `clients` that the writes go to",
            name::label_schema,
        ),
        Field::optional(
            "none-lost: true",
            "All acknowledged writes can be read back",
            true_schema,
        ),
        Field::optional(
            "refused-absent: true",
            "No write that was refused can be read back",
            true_schema,
        ),
        Field::optional(
            "pause-below: 2m",
            "Every time in which a client cannot write is shorter than this",
            duration::schema,
        ),
    ],
};
static WATCH: Table = Table {
    what: "`watch`",
    fields: &[
        Field::optional(
            "none-missed: true",
            "The watch delivers every acknowledged write",
            true_schema,
        ),
        Field::optional(
            "none-repeated: true",
            "The watch delivers nothing twice",
            true_schema,
        ),
        Field::optional(
            "gap-below: 30s",
            "Every interruption or delay of the watch is shorter than this. An outage of the API counts too",
            duration::schema,
        ),
    ],
};

static CONTAINERS: Table = Table {
    what: "`containers`",
    fields: &[Field::optional(
        "none-crashed: true",
        "No container ends and is restarted",
        true_schema,
    )],
};

/// The keys whose values are limits. `api`, `writes`, `http` and `tcp` can also be checks.
static LIMITS: [Field; 7] = [
    Field::required(
        "api: { outage-below: 15s }",
        "Limits on requests to the API",
        || limits_schema(&API),
    ),
    Field::required(
        "writes: { none-lost: true }",
        "Guarantees for writes to the API",
        || limits_schema(&WRITES),
    ),
    Field::required(
        "watch: { none-missed: true }",
        "Guarantees for a long-lived watch through the balancer",
        || limits_schema(&WATCH),
    ),
    Field::required(
        "containers: { none-crashed: true }",
        "Guarantees for the containers of all pods",
        || limits_schema(&CONTAINERS),
    ),
    Field::required(
        "http: { url: \"http://shop.example.com/health\", outage-below: 10s }",
        "Requests to an application from this host, four a second, each over a new connection",
        || limits_schema(&app::HTTP),
    ),
    Field::required(
        "tcp: { address: \"db.example.com:5432\", outage-below: 10s }",
        "TCP connections to an application",
        || limits_schema(&app::TCP),
    ),
    Field::required(
        "lookup: { name: shop.example.com, outage-below: 10s }",
        "DNS lookups of a name",
        || limits_schema(&app::LOOKUP),
    ),
];

/// The same key for the writes to an application.
static APPLICATION: Field = Field::required(
    "writes: { of: db, none-lost: true }",
    "Guarantees for the writes of `clients`",
    || limits_schema(&WRITES_OF),
);

/// The limits that one of these keys can have.
fn table(key: &Field) -> &'static Table {
    match key.name {
        "api" => &API,
        "writes" => &WRITES,
        "watch" => &WATCH,
        "containers" => &CONTAINERS,
        "http" => &app::HTTP,
        "tcp" => &app::TCP,
        _ => &app::LOOKUP,
    }
}

/// An invariant for each limit, as scenarios write it: alone, and with each key that changes the
/// client.
pub fn examples() -> Vec<String> {
    let mut examples = Vec::new();
    for key in &LIMITS {
        let fields = || table(key).fields.iter();
        let required: String = fields()
            .filter(|it| it.required)
            .map(|it| format!("{}, ", it.example))
            .collect();
        let clients = fields()
            .filter(|it| !it.required && limits(table(key)).all(|limit| limit.name != it.name));
        for client in [String::new()]
            .into_iter()
            .chain(clients.map(|it| format!("{}, ", it.example)))
        {
            examples.extend(
                limits(table(key))
                    .map(|it| format!("{}: {{ {required}{client}{} }}", key.name, it.example)),
            );
        }
    }
    examples
}

/// The mapping with one of these keys.
fn mapping(key: &'static Field) -> Table {
    Table {
        what: "an invariant",
        fields: std::slice::from_ref(key),
    }
}

/// The keys that are limits, and do not say what the limits are about.
fn limits(table: &Table) -> impl Iterator<Item = &'static Field> + Clone {
    table
        .fields
        .iter()
        .filter(|field| !field.required && !["connection", "from"].contains(&field.name))
}

/// The schema of a mapping with at least one limit.
fn limits_schema(table: &Table) -> Json {
    let mut schema = table.schema();
    schema["anyOf"] = limits(table)
        .map(|limit| json!({ "required": [limit.name] }))
        .collect();
    schema
}

/// Reads `always`.
pub fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Vec<Always>> {
    let mut all: Vec<Always> = Vec::new();
    for item in list(node, problems)? {
        for always in decode_entry(item, scope, problems).unwrap_or_default() {
            let mut twins = all
                .iter()
                .filter(|it| it.known_failure.is_some() != always.known_failure.is_some());
            if let Some(twin) = twins.find(|it| it.to_string() == always.to_string()) {
                let problem = format!(
                    "line {} has the same invariant, and only one of them is a known failure",
                    twin.line
                );
                problems
                    .error(&item.place, problem)
                    .fix("remove one of them");
            }
            all.push(always);
        }
    }
    Some(all)
}

/// Reads an entry of `always`, with its known failure and its exceptions.
fn decode_entry(entry: &Node, scope: &Scope, problems: &mut Problems) -> Option<Vec<Always>> {
    let (node, link) = known_failure::split(entry, problems);
    let mut all = decode_one(&beside::without(&node, except::KEY), scope, problems)?;
    if let Some(node) = entry.get(except::KEY) {
        let except = except::decode(node, scope, problems)?;
        let invariant = &all.first()?.invariant;
        if let Some((problem, fix)) = except.iter().find_map(|it| invariant.objection_to(it)) {
            problems.error(&node.place, problem).fix(fix);
        }
        all.iter_mut().for_each(|it| it.except.clone_from(&except));
    }
    if link.is_some() && all.len() > 1 {
        problems
            .error(&node.place, "`known-failure` must be about one limit")
            .fix("give the limit that fails an entry of its own");
    }
    for always in &mut all {
        always.known_failure.clone_from(&link);
    }
    Some(all)
}

fn decode_one(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Vec<Always>> {
    let always = |invariant, node: &Node| Always {
        invariant,
        line: node.place.line_number(),
        known_failure: None,
        except: Vec::new(),
    };
    // The words after `api` and `writes` that make them a check.
    let is_state =
        |word: &str| api::STATES.get(word).is_some() || writes::STATES.get(word).is_some();
    let has_limits = |key: &&Field| {
        let is_check = |word| ["http", "tcp"].contains(&key.name) || is_state(word);
        node.get(key.name)
            .is_some_and(|value| !value.scalar().is_some_and(is_check))
    };
    let Some(key) = LIMITS.iter().find(has_limits) else {
        let check = registry::decode(&registry::INVARIANT, node, scope, problems)?;
        if let Some(instead) = check.spec().instead_of_always {
            problems
                .error(&node.place, "this check cannot be an invariant")
                .fix(instead);
            return None;
        }
        return Some(vec![always(Invariant::Stays(check), node)]);
    };
    let value = mapping(key).open(node, problems)?.get(key.name)?;
    let has_of = key.name == "writes" && value.get("of").is_some();
    let table = if has_of { &WRITES_OF } else { table(key) };
    let fields = table.open(value, problems)?;
    let on = match key.name {
        "writes" if has_of => {
            let (of, clients) = clients::decode_of(fields.get("of")?, scope, problems)?;
            Traffic::Clients(of, clients.to_vec())
        }
        "writes" => Traffic::Writes,
        "watch" => Traffic::Watch,
        // Its limit has no client.
        "containers" => Traffic::Writes,
        // If the application is invalid, the file is rejected, but errors in its limits are still
        // reported.
        "http" | "tcp" | "lookup" => app::decode(&table.fields[0], &fields, scope, problems)
            .map_or(Traffic::Api, Traffic::App),
        _ => client(&fields, scope, problems).map_or_else(|| usual_client(scope), Traffic::App),
    };
    let given = limits(table).filter_map(|limit| Some((limit.name, fields.get(limit.name)?)));
    if given.clone().next().is_none() && value.entries()?.iter().all(|entry| table.has(&entry.key))
    {
        let examples = listed(limits(table).map(|limit| limit.example));
        problems
            .error(&value.place, format!("{} has no limit", table.what))
            .fix(format!("add one of {examples}"));
    }
    let each = given.filter_map(|(name, node)| {
        Some(always(
            decode_limit(on.clone(), name, node, problems)?,
            node,
        ))
    });
    Some(each.collect())
}

/// If each worker has its own balancer, there is no one address of the API, so its limits apply to
/// each worker.
fn usual_client(scope: &Scope) -> Traffic {
    if !scope.balancers_on_workers {
        return Traffic::Api;
    }
    let workers = scope.of(&[Role::Worker]).into_iter();
    Traffic::Workers(workers.map(App::ApiFromWorker).collect())
}

/// Reads which client of the API the limits are about, unless it is the usual one.
fn client(fields: &Fields<'_>, scope: &Scope, problems: &mut Problems) -> Option<App> {
    let reused = fields
        .read("connection", problems, |n, p| app::IS_REUSED.decode(n, p))
        .unwrap_or_default();
    let Some(machine) = fields.read("from", problems, |n, p| target::decode_node(n, scope, p))
    else {
        return reused.then_some(App::ReusedConnection);
    };
    if reused {
        let problem = "requests from a pod cannot reuse a connection";
        problems
            .error(&fields.get("connection")?.place, problem)
            .fix("remove `connection`, or `from`");
    }
    Some(App::ApiFromPod(machine))
}

fn decode_limit(
    on: Traffic,
    name: &str,
    node: &Node,
    problems: &mut Problems,
) -> Option<Invariant> {
    Some(match name {
        "outage-below" | "pause-below" | "gap-below" => {
            let bound = duration::decode(node, problems)?;
            let least = on.shortest_outage();
            if bound < least {
                let least = format_duration(least);
                let problem =
                    format!("Quorate cannot see outages of {on} that are shorter than {least}");
                problems
                    .error(&node.place, problem)
                    .fix(format!("write `{name}: {least}` or more"));
            }
            Invariant::OutageBelow(on, bound)
        }
        "error-share-below" => Invariant::ErrorShareBelow(on, share::decode(node, problems)?),
        "latency-p99-below" => {
            let bound = duration::decode(node, problems)?;
            if bound >= ANSWER_TIMEOUT {
                let timeout = format_duration(ANSWER_TIMEOUT);
                let problem = format!(
                    "this limit always holds: a request that takes {timeout} counts as failed, not as slow"
                );
                problems
                    .warning(&node.place, problem)
                    .fix("write a lower limit, such as `latency-p99-below: 2s`");
            }
            Invariant::LatencyBelow(on, bound)
        }
        "none-lost" => TRUE
            .decode(node, problems)
            .map(|()| Invariant::WritesNoneLost(on))?,
        "refused-absent" => {
            TRUE.decode(node, problems)?;
            Invariant::RefusedAbsent(on)
        }
        "none-crashed" => TRUE
            .decode(node, problems)
            .map(|()| Invariant::NoneCrashed)?,
        "none-missed" => TRUE
            .decode(node, problems)
            .map(|()| Invariant::WatchNoneMissed)?,
        _ => TRUE
            .decode(node, problems)
            .map(|()| Invariant::WatchNoneRepeated)?,
    })
}

/// The schema of `always`.
pub fn schema() -> Json {
    let keys = LIMITS.iter().chain([&APPLICATION]);
    let limits = keys.map(|key| mapping(key).schema());
    let all: Vec<_> = limits.chain([registry::INVARIANT.schema()]).collect();
    let entry = beside::allowed_in(json!({ "anyOf": all }), except::KEY, &except::schema());
    json!({ "type": "array", "items": known_failure::allowed_in(entry) })
}

impl Invariant {
    /// The check that must always be true, if it is one.
    pub fn check(&self) -> Option<&Check> {
        if let Self::Stays(check) = self {
            Some(check)
        } else {
            None
        }
    }

    /// The client that it is about, if it is about one.
    pub fn traffic(&self) -> Option<&Traffic> {
        match self {
            Self::OutageBelow(on, _)
            | Self::ErrorShareBelow(on, _)
            | Self::LatencyBelow(on, _)
            | Self::WritesNoneLost(on)
            | Self::RefusedAbsent(on) => Some(on),
            Self::WatchNoneMissed | Self::WatchNoneRepeated => Some(&Traffic::Watch),
            Self::NoneCrashed | Self::Stays(_) => None,
        }
    }

    /// Each of its clients.
    pub(super) fn clients(&self) -> Vec<Traffic> {
        self.traffic().map(Traffic::clients).unwrap_or_default()
    }

    /// Its limit, if that is one on outages.
    pub fn longest_outage(&self) -> Option<Duration> {
        match self {
            Self::OutageBelow(_, limit) => Some(*limit),
            _ => None,
        }
    }

    /// Whether a single write can violate it, whenever that was made.
    pub fn is_about_each_write(&self) -> bool {
        matches!(
            self,
            Self::WritesNoneLost(_)
                | Self::RefusedAbsent(_)
                | Self::WatchNoneMissed
                | Self::WatchNoneRepeated
        )
    }

    /// Whether it needs the writes to this application, or to the API, to be read back.
    pub fn needs_audit(&self, of: Option<&str>) -> bool {
        matches!(self, Self::WritesNoneLost(on) | Self::RefusedAbsent(on) if on.application() == of)
    }

    /// Why an exception makes no sense for it, with the fix.
    fn objection_to(&self, exception: &Exception) -> Option<(&'static str, &'static str)> {
        match self {
            Self::NoneCrashed => exception.is_start_up().then_some((
                "`start-up` does not apply to containers",
                "name them with `containers` instead",
            )),
            _ if !exception.containers.is_empty() => Some((
                "only `none-crashed` can leave out containers",
                "remove `containers`",
            )),
            Self::Stays(_) => (!exception.is_start_up()
                || !exception.on.is_empty()
                || !exception.plus.is_zero())
            .then_some((
                "a check can only leave out its start-up",
                "write `except: { during: start-up }`, or move the check into a `hold` step",
            )),
            _ => (!self
                .clients()
                .iter()
                .any(|it| exception.applies_on(it.machine())))
            .then_some((
                "this leaves out nothing, because no client of the limit runs on such a machine",
                "write `except: { during: any-fault }`, or put a client there with `from`",
            )),
        }
    }

    /// The application that it limits, if it is about one.
    pub fn app(&self) -> Option<&App> {
        if let Traffic::App(app) = self.traffic()? {
            Some(app)
        } else {
            None
        }
    }
}

impl Traffic {
    /// The name of the application, if these are its clients.
    pub(super) fn application(&self) -> Option<&str> {
        match self {
            Self::Clients(application, _) => Some(application),
            _ => None,
        }
    }

    /// Each of its clients. Only writes show whether the watch delivers.
    pub(super) fn clients(&self) -> Vec<Self> {
        match self {
            Self::Clients(_, all) | Self::Workers(all) => {
                all.iter().cloned().map(Self::App).collect()
            }
            Self::Watch => vec![Self::Writes],
            one => vec![one.clone()],
        }
    }

    /// The machine of one client, unless it runs on this host.
    pub(super) fn machine(&self) -> Option<&str> {
        match self {
            Self::App(app) => Some(app.machine()?.as_str()),
            _ => None,
        }
    }

    /// All requests of one client, in the order in which they ended.
    pub(super) fn requests<'a>(&self, history: &'a History) -> &'a [Request] {
        match self {
            Self::Api => &history.requests,
            Self::Writes => &history.writes,
            Self::App(app) => history.app(app),
            Self::Watch | Self::Clients(..) | Self::Workers(_) => &[],
        }
    }

    /// The shortest outage that cannot go unnoticed. The reused connection carries one request a
    /// second, and the watch counts as late after a second.
    fn shortest_outage(&self) -> Duration {
        match self {
            Self::App(app) if app.is_reused() => Duration::from_secs(2),
            Self::Watch => Duration::from_secs(1),
            _ => SHORTEST_OUTAGE,
        }
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Api | Self::Workers(_) => f.write_str(names::API),
            Self::Clients(of, _) => f.write_str(of),
            Self::Writes => f.write_str(names::WRITES),
            Self::Watch => f.write_str("the watch"),
            Self::App(app) => app.fmt(f),
        }
    }
}

impl fmt::Display for Invariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OutageBelow(on, bound) => {
                let outages = match on {
                    Traffic::Api | Traffic::Workers(_) => "API outages".to_owned(),
                    Traffic::Writes => "pauses between writes to the API".to_owned(),
                    Traffic::Watch => "gaps in a watch".to_owned(),
                    Traffic::Clients(of, _) => format!("pauses between writes to {of}"),
                    Traffic::App(app) => format!("outages of {app}"),
                };
                write!(f, "{outages} stay below {}", format_duration(*bound))
            }
            Self::ErrorShareBelow(Traffic::App(app), bound) => {
                write!(f, "less than {bound} of all attempts to use {app} fail")
            }
            Self::ErrorShareBelow(_, bound) => {
                write!(f, "less than {bound} of all API requests fail")
            }
            Self::LatencyBelow(on, bound) => {
                write!(
                    f,
                    "the p99 latency of {on} stays below {}",
                    format_duration(*bound)
                )
            }
            Self::WritesNoneLost(Traffic::Clients(of, _)) => {
                write!(f, "no acknowledged write to {of} is lost")
            }
            Self::RefusedAbsent(of) => write!(f, "no refused write to {of} is stored"),
            Self::WritesNoneLost(_) => write!(
                f,
                "no acknowledged write to the API is lost or out of order"
            ),
            Self::WatchNoneMissed => write!(f, "a watch misses no acknowledged write to the API"),
            Self::WatchNoneRepeated => write!(f, "a watch repeats no write to the API"),
            Self::NoneCrashed => write!(f, "no container crashes"),
            Self::Stays(check) => write!(f, "{check}"),
        }
    }
}

impl written::Invariant {
    /// Every outage of the API is shorter than this. The lowest limit is 500 ms.
    ///
    /// YAML: `api: { outage-below: 15s }`
    pub fn api_outage_below(limit: Duration) -> Self {
        Self::outage_below(written::Traffic::api(), limit)
    }

    /// Less than this percentage of all requests to the API fail. It is above 0 and at most 100:
    /// `5.0` means 5 %.
    ///
    /// YAML: `api: { error-share-below: 5% }`
    pub fn api_error_share_below(percent: f64) -> Self {
        Self::error_share_below(written::Traffic::api(), percent)
    }

    /// The p99 latency of all successful requests to the API is lower than this.
    ///
    /// YAML: `api: { latency-p99-below: 2s }`
    pub fn api_latency_p99_below(limit: Duration) -> Self {
        Self::latency_p99_below(written::Traffic::api(), limit)
    }

    /// Every outage of this traffic is shorter than this. The lowest limit is 500 ms, or 2 s over a
    /// reused connection.
    ///
    /// YAML: `http: { url: "http://master1:30080/", outage-below: 10s }`
    pub fn outage_below(traffic: written::Traffic, limit: Duration) -> Self {
        Self(written::with_parameter(
            traffic.0,
            "outage-below",
            format_duration(limit),
        ))
    }

    /// Less than this percentage of this traffic fails. It is above 0 and at most 100: `5.0` means
    /// 5 %.
    ///
    /// YAML: `http: { url: "http://master1:30080/", error-share-below: 5% }`
    pub fn error_share_below(traffic: written::Traffic, percent: f64) -> Self {
        let limit = format!("{percent}%");
        Self(written::with_parameter(
            traffic.0,
            "error-share-below",
            limit,
        ))
    }

    /// The p99 latency of all successful requests is lower than this. This does not work for
    /// `tcp`.
    ///
    /// YAML: `api: { connection: reused, latency-p99-below: 2s }`
    pub fn latency_p99_below(traffic: written::Traffic, limit: Duration) -> Self {
        Self(written::with_parameter(
            traffic.0,
            "latency-p99-below",
            format_duration(limit),
        ))
    }

    /// All of Quorate's acknowledged writes to the API can be read back at the end, in order.
    ///
    /// YAML: `writes: { none-lost: true }`
    pub fn no_write_lost() -> Self {
        Self(json!({ "writes": { "none-lost": true } }))
    }

    /// Every time in which no write to the API is acknowledged is shorter than this. The lowest
    /// limit is 500 ms.
    ///
    /// YAML: `writes: { pause-below: 10s }`
    pub fn write_pause_below(limit: Duration) -> Self {
        Self(json!({ "writes": { "pause-below": format_duration(limit) } }))
    }

    /// The p99 latency of all acknowledged writes to the API is lower than this.
    ///
    /// YAML: `writes: { latency-p99-below: 500ms }`
    pub fn write_latency_p99_below(limit: Duration) -> Self {
        Self(json!({ "writes": { "latency-p99-below": format_duration(limit) } }))
    }

    /// A watch through the balancer delivers every acknowledged write.
    ///
    /// YAML: `watch: { none-missed: true }`
    pub fn watch_misses_nothing() -> Self {
        Self(json!({ "watch": { "none-missed": true } }))
    }

    /// A watch through the balancer delivers nothing twice.
    ///
    /// YAML: `watch: { none-repeated: true }`
    pub fn watch_repeats_nothing() -> Self {
        Self(json!({ "watch": { "none-repeated": true } }))
    }

    /// No container crashes.
    ///
    /// YAML: `containers: { none-crashed: true }`
    pub fn no_container_crashes() -> Self {
        Self(json!({ "containers": { "none-crashed": true } }))
    }

    /// Every interruption or delay of a watch is shorter than this. An outage of the API counts
    /// too. The lowest limit is 1 s.
    ///
    /// YAML: `watch: { gap-below: 30s }`
    pub fn watch_gap_below(limit: Duration) -> Self {
        Self(json!({ "watch": { "gap-below": format_duration(limit) } }))
    }
}

impl written::Traffic {
    /// Four requests a second to the API through the balancer, each over a new connection.
    ///
    /// YAML: `api: { outage-below: 10s }`
    pub fn api() -> Self {
        Self(json!({ "api": {} }))
    }

    /// One request a second to the API through the balancer. All share one connection until it
    /// fails, like those of a kubelet. They cannot come from a pod.
    ///
    /// YAML: `api: { connection: reused, outage-below: 10s }`
    pub fn api_over_reused_connection() -> Self {
        Self(json!({ "api": { "connection": "reused" } }))
    }

    /// Four HTTP requests a second to an application. It must answer with a status below 400. The
    /// name of a machine stands for its address.
    ///
    /// YAML: `http: { url: "http://master1:30080/", outage-below: 10s }`
    pub fn http(url: impl Into<String>) -> Self {
        Self(json!({ "http": { "url": url.into() } }))
    }

    /// Four TCP connections a second to a host and port.
    ///
    /// YAML: `tcp: { address: "master1:5432", outage-below: 10s }`
    pub fn tcp(address: impl Into<String>) -> Self {
        Self(json!({ "tcp": { "address": address.into() } }))
    }

    /// Four DNS lookups a second.
    ///
    /// YAML: `lookup: { name: shop.example.com, outage-below: 10s }`
    pub fn lookup(name: impl Into<String>) -> Self {
        Self(json!({ "lookup": { "name": name.into() } }))
    }

    /// Keeps one connection open until it ends, and uses it once a second. This works for HTTP
    /// without TLS, and for TCP.
    ///
    /// YAML: `tcp: { address: "master1:5432", connection: reused, outage-below: 10s }`
    pub fn over_reused_connection(self) -> Self {
        Self(written::with_parameter(self.0, "connection", "reused"))
    }

    /// Sends the requests from a pod on this node instead of from this host. Requests to the API
    /// then go through the Service `kubernetes`. None are sent while the node is off.
    ///
    /// YAML: `api: { from: worker1, outage-below: 10s }`
    pub fn in_pod_on(self, node: impl Into<String>) -> Self {
        Self(written::with_parameter(self.0, "from", node.into()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::written::tests::assert_documented;
    use crate::written::{Invariant, Traffic};

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            Invariant::api_outage_below(Duration::from_secs(15)),
            Invariant::api_error_share_below(5.0),
            Invariant::api_latency_p99_below(Duration::from_secs(2)),
            Invariant::outage_below(
                Traffic::http("http://master1:30080/"),
                Duration::from_secs(10),
            ),
            Invariant::error_share_below(Traffic::http("http://master1:30080/"), 5.0),
            Invariant::latency_p99_below(
                Traffic::api_over_reused_connection(),
                Duration::from_secs(2),
            ),
            Invariant::no_write_lost(),
            Invariant::write_pause_below(Duration::from_secs(10)),
            Invariant::write_latency_p99_below(Duration::from_millis(500)),
            Invariant::watch_misses_nothing(),
            Invariant::watch_repeats_nothing(),
            Invariant::no_container_crashes(),
            Invariant::watch_gap_below(Duration::from_secs(30)),
            Invariant::outage_below(Traffic::api(), Duration::from_secs(10)),
            Invariant::outage_below(
                Traffic::api_over_reused_connection(),
                Duration::from_secs(10),
            ),
            Invariant::outage_below(
                Traffic::http("http://master1:30080/"),
                Duration::from_secs(10),
            ),
            Invariant::outage_below(Traffic::tcp("master1:5432"), Duration::from_secs(10)),
            Invariant::outage_below(Traffic::lookup("shop.example.com"), Duration::from_secs(10)),
            Invariant::outage_below(
                Traffic::tcp("master1:5432").over_reused_connection(),
                Duration::from_secs(10),
            ),
            Invariant::outage_below(Traffic::api().in_pod_on("worker1"), Duration::from_secs(10)),
        ];
        assert_documented(include_str!("invariant.rs"), &values);
    }
}
