//! Invariants, which must hold for the whole scenario, and the decoding of the `always` list.
//!
//! An invariant is either a check that must stay true or a threshold such as `outage-below`. The
//! `threshold` module evaluates thresholds.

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
use quorate_syntax::table::{Field, Fields, Table, list};
use quorate_syntax::yaml::Node;
use quorate_syntax::{Problems, common_keys, duration, known_failure, name, percentage};
use serde_json::{Value as Json, json};

use super::clients::{Shape, true_schema};
use super::except::Exception;
use super::statement::Check;
use super::{app, clients, except, syntax};

/// An invariant as declared in `always`, with its source line and modifiers.
#[derive(Debug, Clone)]
pub struct Always {
    /// The condition that must hold.
    pub invariant: Invariant,
    /// The line number in the scenario, starting at 1.
    pub line: u32,
    /// The URL of an open bug that is expected to violate the invariant.
    pub known_failure: Option<String>,
    /// The excluded clients, containers and periods.
    pub except: Vec<Exception>,
}

impl Always {
    /// Returns true if the invariant applies only after its first success.
    pub fn starts_up(&self) -> bool {
        self.except.iter().any(Exception::is_start_up)
    }
}

/// Formats the invariant's title, which also identifies it in events.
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
#[derive(Debug, Clone)]
pub enum Invariant {
    /// Every outage is shorter than the duration.
    OutageBelow(Traffic, Duration),
    /// The percentage of failed requests is below the threshold.
    ErrorRateBelow(Traffic, Percentage),
    /// The p99 latency is below the duration.
    LatencyBelow(Traffic, Duration),
    /// No acknowledged write is missing at the end. Writes to the API must also be in order.
    WritesNoneLost(Traffic),
    /// The application has not stored any write that it refused.
    RefusedAbsent(Traffic),
    /// The application has not stored any write more than once.
    WritesNoneRepeated(Traffic),
    /// Two primaries of the application never acknowledge writes at the same time.
    OnePrimary(Traffic),
    /// Maximum read lag. With `5s`, a read must return every write acknowledged five or more
    /// seconds earlier.
    StalenessBelow(Traffic, Duration),
    /// The watch through the load balancer delivers every acknowledged write.
    WatchNoneMissed,
    /// The watch through the load balancer delivers no event twice.
    WatchNoneRepeated,
    /// No container crashes in the given namespace, or in any namespace if `None`.
    NoneCrashed(Option<String>),
    /// A check is always true, and is evaluated at least once.
    Stays(Check),
}

/// A violation of an invariant.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Violation {
    /// The explanation shown to the user.
    pub message: String,
    /// When the violation began, if known: the first failed request, or the start of the gap.
    pub began: Option<Moment>,
    /// Details to add to [`Invariant::symptom`], such as the worst-affected client.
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

/// The continuous traffic that a threshold measures.
#[derive(Debug, Clone, PartialEq)]
pub enum Traffic {
    /// API requests through the load balancer, each over a new connection.
    Api,
    /// Writes to the API through the load balancer.
    Writes,
    /// A long-lived watch of the writes to the API.
    Watch,
    /// The requests of a single client.
    App(App),
    /// The writers or readers of the named application.
    Clients(String, Vec<App>),
    /// Identical requests from several clients, with a display name for the group.
    Several(String, Vec<Traffic>),
}

/// The thresholds that require `of` and apply to all of an application's clients.
const APPLICATION_THRESHOLDS: [&str; 4] = [
    "refused-absent",
    "none-repeated",
    "one-primary",
    "staleness-below",
];

/// Decodes the value of a threshold such as `none-lost`, which can only be `true`.
fn decode_true(node: &Node, problems: &mut Problems) -> Option<()> {
    let fix = "use `true`, or remove the key";
    node.parse("`true`", fix, problems, |text| {
        (text == "true").then_some(())
    })
}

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
            "The watch delivers no event twice",
            true_schema,
        ),
        Field::optional(
            "outage-below: 30s",
            "Every interruption or delay of the watch must be shorter than this. An API outage \
             counts as an interruption",
            duration::schema,
        ),
    ],
};

static CONTAINERS: Table = Table {
    what: "`containers`",
    fields: &[
        Field::optional(
            "none-crashed: true",
            "No container exits and is restarted",
            true_schema,
        ),
        Field::optional(
            "namespace: shop",
            "Consider only the pods in this namespace. Default: all namespaces",
            name::label_schema,
        ),
    ],
};

/// The keys of `always` entries that take thresholds. All but `watch` and `containers` can also be
/// checks.
static THRESHOLDS: [Field; 7] = [
    Field::required(
        "api: { outage-below: 1m }",
        "Thresholds for API requests, over both new and reused connections",
        || thresholds_schema(&clients::API.thresholds),
    ),
    Field::required(
        "writes: { none-lost: true }",
        "Guarantees for writes to the API or to an application",
        || thresholds_schema(&clients::WRITES.thresholds),
    ),
    Field::required(
        "watch: { none-missed: true }",
        "Guarantees for a long-lived watch through the load balancer",
        || thresholds_schema(&WATCH),
    ),
    Field::required(
        "containers: { none-crashed: true }",
        "Guarantees for the containers of pods",
        || thresholds_schema(&CONTAINERS),
    ),
    Field::required(
        "http: { url: \"http://shop.example.com/health\", outage-below: 10s }",
        "Thresholds for HTTP requests to an application",
        || thresholds_schema(&clients::HTTP.thresholds),
    ),
    Field::required(
        "tcp: { address: \"db.example.com:5432\", outage-below: 10s }",
        "Thresholds for TCP connections to an application",
        || thresholds_schema(&clients::TCP.thresholds),
    ),
    Field::required(
        "lookup: { name: shop.example.com, outage-below: 10s }",
        "Thresholds for DNS lookups of a name",
        || thresholds_schema(&clients::LOOKUP.thresholds),
    ),
];

/// Returns the fields allowed under one of the [`THRESHOLDS`] keys.
fn table(key: &Field) -> &'static Table {
    match Shape::of(key.name) {
        Some(shape) => &shape.thresholds,
        None if key.name == "watch" => &WATCH,
        None => &CONTAINERS,
    }
}

/// Returns example YAML for every threshold that needs no `clients`. Where supported, it includes
/// variants that run from a pod and over a reused connection.
pub fn examples() -> Vec<String> {
    let mut examples = Vec::new();
    for key in &THRESHOLDS {
        let table = table(key);
        let required = table.fields.iter().filter(|field| field.required);
        let required: String = required
            .map(|field| format!("{}, ", field.example))
            .collect();
        let variants = table
            .fields
            .iter()
            .filter(|field| key.name != "writes" && ["from", "connection"].contains(&field.name));
        for client in variants
            .map(|field| format!("{}, ", field.example))
            .chain([String::new()])
        {
            for threshold in thresholds(table).filter(|field| {
                key.name != "writes" || !APPLICATION_THRESHOLDS.contains(&field.name)
            }) {
                examples.push(format!(
                    "{}: {{ {required}{client}{} }}",
                    key.name, threshold.example
                ));
            }
        }
    }
    examples
}

/// Returns the table of an `always` entry that has only this key.
fn mapping(key: &'static Field) -> Table {
    Table {
        what: "an invariant",
        fields: std::slice::from_ref(key),
    }
}

/// Returns the fields that are thresholds, as opposed to client settings and filters.
fn thresholds(table: &Table) -> impl Iterator<Item = &'static Field> + Clone {
    table.fields.iter().filter(|field| {
        !field.required
            && !["connection", "from", "headers", "namespace", "of", "rate"].contains(&field.name)
    })
}

/// Returns the schema of `table`, extended to require at least one threshold.
fn thresholds_schema(table: &Table) -> Json {
    let mut schema = table.schema();
    schema["anyOf"] = thresholds(table)
        .map(|threshold| json!({ "required": [threshold.name] }))
        .collect();
    schema
}

/// Decodes the `always` list. An entry with several thresholds yields one invariant for each.
pub fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Vec<Always>> {
    let mut all = Vec::new();
    for item in list(node, problems)? {
        all.extend(decode_entry(item, scope, problems).unwrap_or_default());
    }
    Some(all)
}

/// Decodes one entry of `always`, including its `known-failure` and `except` keys.
fn decode_entry(entry: &Node, scope: &Scope, problems: &mut Problems) -> Option<Vec<Always>> {
    let (node, link) = known_failure::split(entry, problems);
    let mut all = decode_one(&common_keys::without(&node, except::KEY), scope, problems)?;
    if let Some(node) = entry.get(except::KEY) {
        let except = except::decode(node, scope, problems)?;
        let invariant = &all.first()?.invariant;
        if let Some((problem, fix)) = except
            .iter()
            .find_map(|exception| invariant.validate_exception(exception))
        {
            problems.error(&node.place, problem).fix(fix);
        }
        all.iter_mut()
            .for_each(|always| always.except.clone_from(&except));
    }
    if link.is_some() && all.len() > 1 {
        problems
            .error(
                &node.place,
                "`known-failure` must apply to exactly one threshold",
            )
            .fix("move the failing threshold to a separate entry");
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
            .is_some_and(|value| !Shape::of(key.name).is_some_and(|shape| shape.is_check(value)))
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
        // A placeholder: `none-crashed` has no client.
        "containers" => Traffic::Writes,
        // An invalid client has already been reported. Continue with a placeholder to report errors
        // in the thresholds too.
        _ => decode_probes(table, &fields, scope, problems).unwrap_or(Traffic::Api),
    };
    let present = thresholds(table)
        .filter_map(|threshold| Some((threshold.name, fields.get(threshold.name)?)));
    if present.clone().next().is_none()
        && value.entries()?.iter().all(|entry| table.has(&entry.key))
    {
        let examples = listed(thresholds(table).map(|threshold| threshold.example));
        problems
            .error(&value.place, format!("{} has no threshold", table.what))
            .fix(format!("add one of {examples}"));
    }
    let each = present.filter_map(|(name, node)| {
        Some(always(
            decode_threshold(on.clone(), &fields, name, node, problems)?,
            node,
        ))
    });
    Some(each.collect())
}

/// Returns the clients of an `api` threshold. Each source has one client that opens new
/// connections, and one per master that reuses a connection. If `selects_connection` is true, only
/// clients with the probe's connection mode are included.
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
    let from = fields.read("from", problems, |node, problems| {
        clients::decode_from(node, scope, problems)
    });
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
        reject_keys(
            fields,
            &[&["from"][..], &APPLICATION_THRESHOLDS].concat(),
            "this key applies only to writes to an application",
            "add `of`, or remove this key",
            problems,
        );
        return Some(Traffic::Writes);
    };
    reject_keys(
        fields,
        &["latency-p99-below"],
        "`latency-p99-below` is not supported for writes to an application",
        "use `outage-below`, which also bounds the slowest write",
        problems,
    );
    let (of, all) = clients::decode_of(of, scope, problems)?;
    let Some(from) = fields.get("from") else {
        return Some(Traffic::Clients(of, all.to_vec()));
    };
    reject_keys(
        fields,
        &[&["none-lost"][..], &APPLICATION_THRESHOLDS].concat(),
        "this threshold applies to the writes of all clients",
        "move it to a separate entry without `from`",
        problems,
    );
    let nodes = clients::decode_from(from, scope, problems)?;
    let selected: Vec<App> = nodes
        .iter()
        .map(|node| App::Client(of.clone(), Some(node.clone())))
        .collect();
    if let Some(missing) = selected.iter().find(|client| !all.contains(client)) {
        problems
            .error(&from.place, format!("{missing} does not exist"))
            .fix("add its node to `from` under `clients`");
    }
    Some(Traffic::Clients(
        format!("{of} from {}", Target::Machines(nodes)),
        selected,
    ))
}

/// Reports `problem` for each of `keys` that is present.
fn reject_keys(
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
                    format!("cannot measure outages of {on} that are shorter than {least}");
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
                    "this threshold always holds, because a request times out after {timeout} and \
                     then counts as failed"
                );
                problems
                    .warning(&node.place, problem)
                    .fix("use a lower threshold, such as `latency-p99-below: 2s`");
            }
            Invariant::LatencyBelow(on, bound)
        }
        "none-lost" => decode_true(node, problems).map(|()| Invariant::WritesNoneLost(on))?,
        "refused-absent" => {
            decode_true(node, problems)?;
            Invariant::RefusedAbsent(on)
        }
        "none-repeated" if on != Traffic::Watch => {
            decode_true(node, problems)?;
            Invariant::WritesNoneRepeated(on)
        }
        "one-primary" => {
            decode_true(node, problems)?;
            if matches!(&on, Traffic::Clients(_, all) if all.len() == 1) {
                problems
                    .error(
                        &node.place,
                        "`one-primary` needs at least two clients to detect a second primary",
                    )
                    .fix("run several clients, for example with `from: nodes` under `clients`");
            }
            Invariant::OnePrimary(on)
        }
        "staleness-below" => {
            Invariant::StalenessBelow(on.readers(), duration::decode(node, problems)?)
        }
        "none-crashed" => {
            decode_true(node, problems)?;
            Invariant::NoneCrashed(fields.read("namespace", problems, |node, problems| {
                name::decode_label(node, "a namespace", problems)
            }))
        }
        "none-missed" => decode_true(node, problems).map(|()| Invariant::WatchNoneMissed)?,
        _ => decode_true(node, problems).map(|()| Invariant::WatchNoneRepeated)?,
    })
}

/// Returns the JSON Schema of `always`.
pub fn schema() -> Json {
    let thresholds = THRESHOLDS.iter().map(|key| mapping(key).schema());
    let all: Vec<_> = thresholds.chain([syntax::INVARIANT.schema()]).collect();
    let entry =
        common_keys::add_key_to_schema(json!({ "anyOf": all }), except::KEY, &except::schema());
    json!({ "type": "array", "items": known_failure::allowed_in(entry) })
}

impl Invariant {
    /// Returns the check, or `None` if this invariant is a threshold.
    pub fn check(&self) -> Option<&Check> {
        if let Self::Stays(check) = self {
            Some(check)
        } else {
            None
        }
    }

    /// Returns the symptom to report if the invariant is violated.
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

    /// Returns the traffic that the invariant measures, if any.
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

    /// Returns the individual clients that the invariant measures.
    pub(super) fn clients(&self) -> Vec<Traffic> {
        self.traffic().map(Traffic::clients).unwrap_or_default()
    }

    /// Returns the threshold of an `outage-below` invariant.
    pub fn longest_outage(&self) -> Option<Duration> {
        match self {
            Self::OutageBelow(_, threshold) => Some(*threshold),
            _ => None,
        }
    }

    /// Returns true if any single write can violate the invariant. Exceptions do not apply to such
    /// invariants.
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

    /// Returns true if the writes to the application `of` (or to the API, if `None`) must be read
    /// back.
    pub fn needs_audit(&self, of: Option<&str>) -> bool {
        matches!(self, Self::WritesNoneLost(on) | Self::RefusedAbsent(on) | Self::WritesNoneRepeated(on) if on.application() == of)
    }

    /// Returns true if the application `of` needs clients that read continuously.
    pub fn needs_readers(&self, of: &str) -> bool {
        matches!(self, Self::StalenessBelow(on, _) if on.application() == Some(of))
    }

    /// Returns the duration of an outage or staleness threshold, or zero for other invariants.
    pub fn allowed_time(&self) -> Duration {
        match self {
            Self::OutageBelow(_, threshold) | Self::StalenessBelow(_, threshold) => *threshold,
            _ => Duration::ZERO,
        }
    }

    /// Returns an error message and a fix if `exception` cannot apply to this invariant.
    fn validate_exception(&self, exception: &Exception) -> Option<(&'static str, &'static str)> {
        match self {
            Self::NoneCrashed(_) => exception.is_start_up().then_some((
                "`start-up` does not apply to containers",
                "list the containers to exclude under `containers` instead",
            )),
            _ if !exception.containers.is_empty() => Some((
                "only `none-crashed` can exclude containers",
                "remove `containers`",
            )),
            Self::Stays(_) => (!exception.is_start_up()
                || !exception.on.is_empty()
                || !exception.plus.is_zero())
            .then_some((
                "a check can only exclude its start-up",
                "write `except: { during: start-up }`, or move the check into a `hold` step",
            )),
            _ => (!self
                .clients()
                .iter()
                .any(|client| exception.applies_on(client.machine())))
            .then_some((
                "this exception excludes nothing, because none of the threshold's clients runs on \
                 a matching machine",
                "write `except: { during: any-fault }`, or run a client on such a machine with \
                 `from`",
            )),
        }
    }

    /// Returns the clients that must be started for this invariant.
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
    /// Converts an application's writers into the readers on the same machines.
    fn readers(self) -> Self {
        let Self::Clients(of, all) = self else {
            return self;
        };
        let readers = all
            .iter()
            .map(|writer| App::Reader(of.clone(), writer.machine().cloned()))
            .collect();
        Self::Clients(of, readers)
    }

    /// Returns the application's name, if this is the traffic of its clients.
    pub fn application(&self) -> Option<&str> {
        match self {
            Self::Clients(application, _) => Some(application),
            _ => None,
        }
    }

    /// Splits the traffic into individual clients. The watch maps to the API writer, because it has
    /// nothing to deliver without writes.
    pub fn clients(&self) -> Vec<Self> {
        match self {
            Self::Clients(_, all) => all.iter().cloned().map(Self::App).collect(),
            Self::Several(_, all) => all.clone(),
            Self::Watch => vec![Self::Writes],
            one => vec![one.clone()],
        }
    }

    /// Returns the machine of a single client, or `None` for the host or a group of clients.
    pub(super) fn machine(&self) -> Option<&str> {
        match self {
            Self::App(app) => Some(app.machine()?.as_str()),
            _ => None,
        }
    }

    /// Returns the client's identity, if there is exactly one client.
    pub(super) fn client(&self) -> Option<App> {
        match self {
            Self::Api => Some(App::API),
            Self::Writes => Some(App::ApiWriter),
            Self::App(app) => Some(app.clone()),
            Self::Watch | Self::Clients(..) | Self::Several(..) => None,
        }
    }

    /// Returns true for the default clients of an `api` threshold, as opposed to a subset.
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

    /// Returns all requests of a single client, in order of completion.
    pub(super) fn requests<'a>(&self, history: &'a History) -> &'a [Request] {
        match self {
            Self::Api => &history.requests,
            Self::Writes => &history.writes,
            Self::App(app) => history.requests_of(app),
            Self::Watch | Self::Clients(..) | Self::Several(..) => &[],
        }
    }

    /// Returns the shortest outage that can be detected reliably. An outage must span two requests,
    /// and the watch is considered late only after a second.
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
                write!(f, "less than {bound} of all requests to {on} fail")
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
