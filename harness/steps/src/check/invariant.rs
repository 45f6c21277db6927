//! Invariants: checks and limits that must hold for the whole scenario, and how they are written.
//! `limit` judges them.

use std::fmt;
use std::time::Duration;

use quorate_model::history::{History, MIN_OUTAGE, Request};
use quorate_model::text::format_duration;
use quorate_model::{
    App, Destination, MachineName, Moment, Probe, Role, Subject, Symptom, SymptomKind, Target,
};
use quorate_observers::probe::ANSWER_TIMEOUT;
use quorate_syntax::Scope;
use quorate_syntax::diagnostic::listed;
use quorate_syntax::percentage::Percentage;
use quorate_syntax::table::{Field, Fields, Keywords, Table, list};
use quorate_syntax::yaml::Node;
use quorate_syntax::{Problems, common_keys, duration, known_failure, name, percentage};
use serde_json::{Value as Json, json};

use super::clients::{Shape, true_schema};
use super::except::Exception;
use super::statement::Check;
use super::{app, clients, except, syntax};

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
    ErrorRateBelow(Traffic, Percentage),
    /// The p99 latency is lower than this.
    LatencyBelow(Traffic, Duration),
    /// No acknowledged write to this application, or to the API, is missing at the end. Those to
    /// the API are in order too.
    WritesNoneLost(Traffic),
    /// This application has stored no write that it has refused.
    RefusedAbsent(Traffic),
    /// This application has stored no write more than once.
    WritesNoneRepeated(Traffic),
    /// Two primaries of this application never acknowledge writes at the same time.
    OnePrimary(Traffic),
    /// These readers miss no write that was acknowledged this long before.
    StalenessBelow(Traffic, Duration),
    /// The watch through the balancer delivers every acknowledged write.
    WatchNoneMissed,
    /// The watch through the balancer delivers nothing twice.
    WatchNoneRepeated,
    /// No container crashes in this namespace, or in any.
    NoneCrashed(Option<String>),
    /// A check is always true, and is evaluated at least once.
    Stays(Check),
}

/// How an invariant is violated.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Violation {
    /// What is wrong.
    pub message: String,
    /// When this began, if that is known: the time of the first bad
    /// request, or the start of the gap.
    pub began: Option<Moment>,
    /// The details to add to [`Invariant::symptom`], such as the client that was worst off.
    pub symptom: Symptom,
}

impl From<String> for Violation {
    fn from(message: String) -> Self {
        Self {
            message,
            ..Self::default()
        }
    }
}

/// What clients do all the time.
#[derive(Debug, Clone, PartialEq)]
pub enum Traffic {
    /// Requests to the API through the balancer, each over a new connection.
    Api,
    /// Writes through the balancer.
    Writes,
    /// A long watch of these writes.
    Watch,
    /// Attempts to use an application.
    App(App),
    /// These clients of the application with this name.
    Clients(String, Vec<App>),
    /// The same requests from several clients, with a name for all of them.
    Several(String, Vec<Traffic>),
}

/// The limits that are about all clients of an application.
const OF_APPLICATIONS: [&str; 4] = [
    "refused-absent",
    "none-repeated",
    "one-primary",
    "staleness-below",
];

static TRUE: Keywords<()> = Keywords {
    what: "`true`",
    keywords: &[("true", ())],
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
            "outage-below: 30s",
            "Every interruption or delay of the watch is shorter than this. An outage of the API counts too",
            duration::schema,
        ),
    ],
};

static CONTAINERS: Table = Table {
    what: "`containers`",
    fields: &[
        Field::optional(
            "none-crashed: true",
            "No container ends and is restarted",
            true_schema,
        ),
        Field::optional(
            "namespace: shop",
            "Only the containers of the pods in this namespace. Default: all namespaces",
            name::label_schema,
        ),
    ],
};

/// The keys whose values are limits. Those of clients can also be checks.
static THRESHOLDS: [Field; 7] = [
    Field::required(
        "api: { outage-below: 1m }",
        "Limits on requests to the API, over both new and reused connections",
        || thresholds_schema(&clients::API.thresholds),
    ),
    Field::required(
        "writes: { none-lost: true }",
        "Guarantees for writes to the API or to an application",
        || thresholds_schema(&clients::WRITES.thresholds),
    ),
    Field::required(
        "watch: { none-missed: true }",
        "Guarantees for a long-lived watch through the balancer",
        || thresholds_schema(&WATCH),
    ),
    Field::required(
        "containers: { none-crashed: true }",
        "Guarantees for the containers of pods",
        || thresholds_schema(&CONTAINERS),
    ),
    Field::required(
        "http: { url: \"http://shop.example.com/health\", outage-below: 10s }",
        "Requests to an application",
        || thresholds_schema(&clients::HTTP.thresholds),
    ),
    Field::required(
        "tcp: { address: \"db.example.com:5432\", outage-below: 10s }",
        "TCP connections to an application",
        || thresholds_schema(&clients::TCP.thresholds),
    ),
    Field::required(
        "lookup: { name: shop.example.com, outage-below: 10s }",
        "DNS lookups of a name",
        || thresholds_schema(&clients::LOOKUP.thresholds),
    ),
];

/// The keys within one of these keys.
fn table(key: &Field) -> &'static Table {
    match Shape::of(key.name) {
        Some(shape) => &shape.thresholds,
        None if key.name == "watch" => &WATCH,
        None => &CONTAINERS,
    }
}

/// An invariant for each limit that needs no `clients`, as scenarios write it: alone, from a pod,
/// and over a reused connection.
pub fn examples() -> Vec<String> {
    let mut examples = Vec::new();
    for key in &THRESHOLDS {
        let table = table(key);
        let required = table.fields.iter().filter(|it| it.required);
        let required: String = required.map(|it| format!("{}, ", it.example)).collect();
        let variants = table
            .fields
            .iter()
            .filter(|it| key.name != "writes" && ["from", "connection"].contains(&it.name));
        for client in variants
            .map(|it| format!("{}, ", it.example))
            .chain([String::new()])
        {
            for limit in thresholds(table)
                .filter(|it| key.name != "writes" || !OF_APPLICATIONS.contains(&it.name))
            {
                examples.push(format!(
                    "{}: {{ {required}{client}{} }}",
                    key.name, limit.example
                ));
            }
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
fn thresholds(table: &Table) -> impl Iterator<Item = &'static Field> + Clone {
    table.fields.iter().filter(|field| {
        !field.required
            && !["connection", "from", "headers", "namespace", "of", "rate"].contains(&field.name)
    })
}

/// The schema of a mapping with at least one limit.
fn thresholds_schema(table: &Table) -> Json {
    let mut schema = table.schema();
    schema["anyOf"] = thresholds(table)
        .map(|limit| json!({ "required": [limit.name] }))
        .collect();
    schema
}

/// Reads `always`.
pub fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Vec<Always>> {
    let mut all = Vec::new();
    for item in list(node, problems)? {
        all.extend(decode_entry(item, scope, problems).unwrap_or_default());
    }
    Some(all)
}

/// Reads an entry of `always`, with its known failure and its exceptions.
fn decode_entry(entry: &Node, scope: &Scope, problems: &mut Problems) -> Option<Vec<Always>> {
    let (node, link) = known_failure::split(entry, problems);
    let mut all = decode_one(&common_keys::without(&node, except::KEY), scope, problems)?;
    if let Some(node) = entry.get(except::KEY) {
        let except = except::decode(node, scope, problems)?;
        let invariant = &all.first()?.invariant;
        if let Some((problem, fix)) = except
            .iter()
            .find_map(|it| invariant.validate_exception(it))
        {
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
    clients::check_nesting(node, problems)?;
    let key = THRESHOLDS.iter().find(|key| {
        node.get(key.name)
            .is_some_and(|value| !Shape::of(key.name).is_some_and(|it| it.is_check(value)))
    });
    let Some(key) = key else {
        let check = syntax::decode(&syntax::INVARIANT, node, scope, problems)?;
        if let Some(instead) = check.spec().instead_of_always {
            problems
                .error(&node.place, "this check cannot be an invariant")
                .fix(instead);
            return None;
        }
        return Some(vec![always(Invariant::Stays(check), node)]);
    };
    let value = mapping(key).open(node, problems)?.get(key.name)?;
    let table = table(key);
    let fields = table.open(value, problems)?;
    let on = match key.name {
        "writes" => decode_writers(&fields, scope, problems)?,
        "watch" => Traffic::Watch,
        // Its limit has no client.
        "containers" => Traffic::Writes,
        // If the client is invalid, the file is rejected, but errors in its limits are still
        // reported.
        _ => decode_probes(table, &fields, scope, problems).unwrap_or(Traffic::Api),
    };
    let given = thresholds(table).filter_map(|limit| Some((limit.name, fields.get(limit.name)?)));
    if given.clone().next().is_none() && value.entries()?.iter().all(|entry| table.has(&entry.key))
    {
        let examples = listed(thresholds(table).map(|limit| limit.example));
        problems
            .error(&value.place, format!("{} has no limit", table.what))
            .fix(format!("add one of {examples}"));
    }
    let each = given.filter_map(|(name, node)| {
        Some(always(
            decode_threshold(on.clone(), &fields, name, node, problems)?,
            node,
        ))
    });
    Some(each.collect())
}

/// The clients of an `api` threshold. From each place, one opens new connections and one per master
/// reuses its connection. If the scenario `selects_connection`, only the probe's kind counts.
fn api_clients(
    probe: &Probe,
    from: Option<&[MachineName]>,
    selects_connection: bool,
    scope: &Scope,
) -> Traffic {
    let new = Probe {
        is_reused: false,
        ..probe.clone()
    };
    let (name, routes) = match from {
        Some(nodes) => (
            app::describe(&new, &Target::Machines(nodes.to_vec())),
            Vec::from_iter(nodes.iter().map(|node| new.on(node.clone()))),
        ),
        // There is no single API address, so the threshold applies to each worker.
        None if scope.balancers_on_workers => {
            let workers = scope.of(&[Role::Worker]).into_iter();
            (new.to_string(), workers.map(App::ApiFromWorker).collect())
        }
        None => (new.to_string(), vec![App::Probe(new)]),
    };
    let reused = App::reused_to_each(&routes, &scope.of(&[Role::Master]));
    let (name, clients) = match (selects_connection, probe.is_reused) {
        (false, _) => (name, [routes, reused].concat()),
        (true, false) => (format!("{name} over new connections"), routes),
        (true, true) => (format!("{name} over reused connections"), reused),
    };
    let traffic = |client| match client {
        _ if client == App::API => Traffic::Api,
        _ => Traffic::App(client),
    };
    Traffic::Several(name, clients.into_iter().map(traffic).collect())
}

fn decode_probes(
    table: &Table,
    fields: &Fields<'_>,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Traffic> {
    let from = fields.read("from", problems, |n, p| clients::decode_from(n, scope, p));
    let probe = app::decode(table, fields, scope, problems)?;
    if probe.to == Destination::Api {
        let selects_connection = fields.get("connection").is_some();
        return Some(api_clients(
            &probe,
            from.as_deref(),
            selects_connection,
            scope,
        ));
    }
    Some(match from.as_deref() {
        None => Traffic::App(App::Probe(probe)),
        Some([node]) => Traffic::App(probe.on(node.clone())),
        Some(nodes) => Traffic::Several(
            app::describe(&probe, &Target::Machines(nodes.to_vec())),
            nodes
                .iter()
                .map(|node| Traffic::App(probe.on(node.clone())))
                .collect(),
        ),
    })
}

fn decode_writers(fields: &Fields<'_>, scope: &Scope, problems: &mut Problems) -> Option<Traffic> {
    let Some(of) = fields.get("of") else {
        refuse(
            fields,
            &[&["from"][..], &OF_APPLICATIONS].concat(),
            "this works only for writes to an application",
            "add `of`, or remove it",
            problems,
        );
        return Some(Traffic::Writes);
    };
    refuse(
        fields,
        &["latency-p99-below"],
        "Quorate does not keep the latency of every write to an application",
        "use `outage-below`, which limits the slowest write too",
        problems,
    );
    let (of, all) = clients::decode_of(of, scope, problems)?;
    let Some(from) = fields.get("from") else {
        return Some(Traffic::Clients(of, all.to_vec()));
    };
    refuse(
        fields,
        &[&["none-lost"][..], &OF_APPLICATIONS].concat(),
        "this applies to the writes of all clients",
        "give it an entry of its own, without `from`",
        problems,
    );
    let nodes = clients::decode_from(from, scope, problems)?;
    let chosen: Vec<App> = nodes
        .iter()
        .map(|it| App::Client(of.clone(), Some(it.clone())))
        .collect();
    if let Some(missing) = chosen.iter().find(|it| !all.contains(it)) {
        problems
            .error(&from.place, format!("{missing} does not exist"))
            .fix("add its node to `from` under `clients`");
    }
    Some(Traffic::Clients(
        format!("{of} from {}", Target::Machines(nodes)),
        chosen,
    ))
}

/// Reports each of these keys that is there.
fn refuse(
    fields: &Fields<'_>,
    keys: &[&'static str],
    problem: &str,
    fix: &str,
    problems: &mut Problems,
) {
    for node in keys.iter().filter_map(|key| fields.get(key)) {
        problems.error(&node.place, problem).fix(fix);
    }
}

fn decode_threshold(
    on: Traffic,
    fields: &Fields<'_>,
    name: &str,
    node: &Node,
    problems: &mut Problems,
) -> Option<Invariant> {
    Some(match name {
        "outage-below" => {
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
        "error-rate-below" => Invariant::ErrorRateBelow(on, percentage::decode(node, problems)?),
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
        "none-repeated" if on != Traffic::Watch => {
            TRUE.decode(node, problems)?;
            Invariant::WritesNoneRepeated(on)
        }
        "one-primary" => {
            TRUE.decode(node, problems)?;
            if matches!(&on, Traffic::Clients(_, all) if all.len() == 1) {
                problems
                    .error(
                        &node.place,
                        "a single client stays with its primary, and would not see a second one",
                    )
                    .fix("give the application several under `clients`, as with `from: nodes`");
            }
            Invariant::OnePrimary(on)
        }
        "staleness-below" => {
            Invariant::StalenessBelow(on.readers(), duration::decode(node, problems)?)
        }
        "none-crashed" => {
            TRUE.decode(node, problems)?;
            Invariant::NoneCrashed(fields.read("namespace", problems, |node, problems| {
                name::decode_label(node, "a namespace", problems)
            }))
        }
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
    let thresholds = THRESHOLDS.iter().map(|key| mapping(key).schema());
    let all: Vec<_> = thresholds.chain([syntax::INVARIANT.schema()]).collect();
    let entry = common_keys::allowed_in(json!({ "anyOf": all }), except::KEY, &except::schema());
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

    /// The problem that exists if the invariant is violated.
    pub fn symptom(&self) -> Symptom {
        let kind = match self {
            Self::Stays(check) => return check.symptom(),
            Self::OutageBelow(on, _) | Self::ErrorRateBelow(on, _) | Self::LatencyBelow(on, _) => {
                match on
                    .clients()
                    .iter()
                    .filter_map(Traffic::client)
                    .all(|client| client.is_api())
                {
                    true => SymptomKind::ApiUnavailable,
                    false => SymptomKind::RequestsFailed,
                }
            }
            Self::WritesNoneLost(_) | Self::WatchNoneMissed => SymptomKind::DataLost,
            Self::RefusedAbsent(_)
            | Self::WritesNoneRepeated(_)
            | Self::OnePrimary(_)
            | Self::StalenessBelow(..)
            | Self::WatchNoneRepeated => SymptomKind::DataInconsistent,
            Self::NoneCrashed(_) => SymptomKind::ContainerCrashed,
        };
        let writers = match self.traffic() {
            Some(Traffic::Clients(_, writers)) => writers.as_slice(),
            _ => &[],
        };
        Symptom::from_iter(writers.iter().cloned().map(Subject::Client)).with(kind)
    }

    /// The client that it is about, if it is about one.
    pub fn traffic(&self) -> Option<&Traffic> {
        match self {
            Self::OutageBelow(on, _)
            | Self::ErrorRateBelow(on, _)
            | Self::LatencyBelow(on, _)
            | Self::WritesNoneLost(on)
            | Self::RefusedAbsent(on)
            | Self::WritesNoneRepeated(on)
            | Self::OnePrimary(on)
            | Self::StalenessBelow(on, _) => Some(on),
            Self::WatchNoneMissed | Self::WatchNoneRepeated => Some(&Traffic::Watch),
            Self::NoneCrashed(_) | Self::Stays(_) => None,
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
                | Self::WritesNoneRepeated(_)
                | Self::OnePrimary(_)
                | Self::WatchNoneMissed
                | Self::WatchNoneRepeated
        )
    }

    /// Whether it needs the writes to this application, or to the API, to be read back.
    pub fn needs_audit(&self, of: Option<&str>) -> bool {
        matches!(self, Self::WritesNoneLost(on) | Self::RefusedAbsent(on) | Self::WritesNoneRepeated(on) if on.application() == of)
    }

    /// Whether it needs clients that read from this application all the time.
    pub fn needs_readers(&self, of: &str) -> bool {
        matches!(self, Self::StalenessBelow(on, _) if on.application() == Some(of))
    }

    /// For how long it lets something go on, such as an outage.
    pub fn allowed_time(&self) -> Duration {
        match self {
            Self::OutageBelow(_, limit) | Self::StalenessBelow(_, limit) => *limit,
            _ => Duration::ZERO,
        }
    }

    /// Why an exception makes no sense for it, with the fix.
    fn validate_exception(&self, exception: &Exception) -> Option<(&'static str, &'static str)> {
        match self {
            Self::NoneCrashed(_) => exception.is_start_up().then_some((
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

    /// The clients that must be started for it.
    pub fn apps(&self) -> impl Iterator<Item = &App> {
        let clients = match self.traffic() {
            Some(Traffic::Several(_, all)) => all.as_slice(),
            Some(one) => std::slice::from_ref(one),
            None => &[],
        };
        clients.iter().filter_map(|client| match client {
            Traffic::App(app) => Some(app),
            _ => None,
        })
    }
}

impl Traffic {
    /// The readers beside these clients of an application.
    fn readers(self) -> Self {
        let Self::Clients(of, all) = self else {
            return self;
        };
        let readers = all
            .iter()
            .map(|it| App::Reader(of.clone(), it.machine().cloned()))
            .collect();
        Self::Clients(of, readers)
    }

    /// The name of the application, if these are its clients.
    pub fn application(&self) -> Option<&str> {
        match self {
            Self::Clients(application, _) => Some(application),
            _ => None,
        }
    }

    /// Each of its clients. Only writes show whether the watch delivers.
    pub fn clients(&self) -> Vec<Self> {
        match self {
            Self::Clients(_, all) => all.iter().cloned().map(Self::App).collect(),
            Self::Several(_, all) => all.clone(),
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

    /// The identity of the client, if there is exactly one.
    pub(super) fn client(&self) -> Option<App> {
        match self {
            Self::Api => Some(App::API),
            Self::Writes => Some(App::ApiWriter),
            Self::App(app) => Some(app.clone()),
            Self::Watch | Self::Clients(..) | Self::Several(..) => None,
        }
    }

    /// Whether these are the default clients of an `api` threshold, which no key has narrowed down.
    fn is_whole_api(&self) -> bool {
        let clients = self.clients();
        let has_new = clients
            .iter()
            .any(|client| matches!(client, Self::Api | Self::App(App::ApiFromWorker(_))));
        let has_reused = clients
            .iter()
            .any(|client| matches!(client, Self::App(App::ReusedApi(..))));
        *self == Self::Api || has_new && has_reused
    }

    /// All requests of one client, in the order in which they ended.
    pub(super) fn requests<'a>(&self, history: &'a History) -> &'a [Request] {
        match self {
            Self::Api => &history.requests,
            Self::Writes => &history.writes,
            Self::App(app) => history.app(app),
            Self::Watch | Self::Clients(..) | Self::Several(..) => &[],
        }
    }

    /// The shortest outage that cannot go unnoticed. It must cover two requests, and the
    /// watch counts as late after a second.
    fn shortest_outage(&self) -> Duration {
        match self {
            Self::App(app) => app
                .probe()
                .map_or(MIN_OUTAGE, |probe| MIN_OUTAGE.max(2 * probe.interval())),
            Self::Several(_, all) => all
                .iter()
                .map(Self::shortest_outage)
                .fold(MIN_OUTAGE, Duration::max),
            Self::Watch => Duration::from_secs(1),
            _ => MIN_OUTAGE,
        }
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Api => App::API.fmt(f),
            Self::Clients(name, _) | Self::Several(name, _) => f.write_str(name),
            Self::Writes => App::ApiWriter.fmt(f),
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
                    _ if on.is_whole_api() => "API outages".to_owned(),
                    Traffic::Writes => "pauses between writes to the API".to_owned(),
                    Traffic::Watch => "gaps in a watch".to_owned(),
                    Traffic::Clients(of, _) => format!("pauses between writes to {of}"),
                    _ => format!("outages of {on}"),
                };
                write!(f, "{outages} stay below {}", format_duration(*bound))
            }
            Self::ErrorRateBelow(on, bound) if bound.0 == 0.0 => {
                write!(f, "no request to {on} fails")
            }
            Self::ErrorRateBelow(on, bound) if !on.is_whole_api() => {
                write!(f, "less than {bound} of all attempts to use {on} fail")
            }
            Self::ErrorRateBelow(_, bound) => {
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
            Self::WritesNoneRepeated(of) => write!(f, "no write to {of} is stored twice"),
            Self::OnePrimary(of) => write!(f, "{of} has one primary at a time"),
            Self::StalenessBelow(of, bound) => write!(
                f,
                "reads of {of} are less than {} behind",
                format_duration(*bound)
            ),
            Self::RefusedAbsent(of) => write!(f, "no refused write to {of} is stored"),
            Self::WritesNoneLost(_) => write!(
                f,
                "no acknowledged write to the API is lost or out of order"
            ),
            Self::WatchNoneMissed => write!(f, "a watch misses no acknowledged write to the API"),
            Self::WatchNoneRepeated => write!(f, "a watch repeats no write to the API"),
            Self::NoneCrashed(None) => write!(f, "no container crashes"),
            Self::NoneCrashed(Some(namespace)) => {
                write!(f, "no container in the namespace {namespace} crashes")
            }
            Self::Stays(check) => write!(f, "{check}"),
        }
    }
}
