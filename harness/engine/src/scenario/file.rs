//! Reads scenario files. A [`Resolver`] turns their topologies into clusters.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use quorate_model::source::Source;
use quorate_model::{Cluster, Requirements};
use quorate_steps::check::{Invariant, invariant};
use quorate_steps::procedure::Procedure;
use quorate_steps::{clients, load};
use quorate_syntax::table::Keywords;
use quorate_syntax::{
    Field, Node, Problems, Resolver, Scope, Table, at_most, cluster_file, finish, name, target,
    text, text_schema, workload, yaml,
};
use serde_json::{Value as Json, json};

use super::{Action, Scenario, StepSource, shipped, step};

const MAX_INVARIANTS: usize = 100;

/// The keys of a scenario file.
pub static SCENARIO: Table = Table {
    what: "a scenario",
    fields: &[
        Field::required(
            "name: kill-master2",
            "Name of the scenario: lowercase letters, digits and hyphens",
            name::label_schema,
        ),
        Field::optional(
            "description: a master loses power",
            "What the scenario tests, and what a failure means",
            text_schema,
        ),
        Field::required(
            "topology: stacked-3",
            "Cluster to test: the name of a topology, the path of its file relative to this one, or the topology \
             itself",
            || json!({ "oneOf": [text_schema(), { "type": "object" }] }),
        ),
        Field::optional(
            "workload: shop.yaml",
            "What to install before the first step and remove at the end, on your own cluster too: manifests, Kustomize directories and Helm charts",
            workload::schema,
        ),
        Field::optional(
            "images: [shop:dev]",
            "Images that no registry has, besides those of the topology: names in Docker on this host, or paths of archives",
            || json!({ "type": "array", "items": text_schema() }),
        ),
        Field::optional(
            "clients: { db: { postgres: \"postgres://app@db-rw.default.svc/app\", from: workers } }",
            "Clients that write to your applications all the time, by the name of the application",
            clients::schema,
        ),
        Field::optional(
            "always: [{ api: { outage-below: 1m } }]",
            "Invariants, which must hold from the first step to the end",
            invariant::schema,
        ),
        Field::required(
            "steps: [{ expect: { nodes: ready, within: 5m } }]",
            "What happens, in order",
            step::schema,
        ),
        Field::optional(
            "repeat: per-master",
            "Take all steps once for each master of the cluster. `next-master` chooses them in turn. Default: once",
            || PER_MASTER.schema(),
        ),
        Field::optional(
            "load: { writes: 200 }",
            "What keeps the cluster busy while the steps run. Default: only what Quorate checks",
            || load::LOAD.schema(),
        ),
        Field::optional(
            "finally: [{ run: { command: ./remove-shop.sh, within: 1m } }]",
            "`run` steps at the end, after all faults were reverted. They run even if the scenario failed or was interrupted",
            step::finally_schema,
        ),
    ],
};

/// The JSON Schema of a scenario file, given the builder's schema of an inline topology.
pub fn schema(topology: Json) -> Json {
    let mut schema = SCENARIO.schema();
    schema["properties"]["topology"]["oneOf"][1] = topology;
    schema
}

static PER_MASTER: Keywords<()> = Keywords {
    what: "`per-master`",
    keywords: &[("per-master", ())],
};

/// A scenario with the warnings about it.
#[derive(Debug, Clone)]
pub struct LoadedScenario {
    /// What the file says.
    pub scenario: Scenario,
    /// Problems that do not keep it from running.
    pub warnings: Problems,
}

/// Reads a scenario and its topology.
///
/// # Errors
/// All errors and warnings about the files.
pub fn load(path: &Path, resolver: &dyn Resolver) -> Result<LoadedScenario, Problems> {
    match validate(path, resolver)? {
        (Some(scenario), warnings) => Ok(LoadedScenario { scenario, warnings }),
        (None, mut problems) => {
            problems
                .file_error(path, "this is a topology, not a scenario")
                .fix("use a scenario that refers to it with `topology`");
            Err(problems)
        }
    }
}

/// Reads a scenario from a text. `path` names it in reports, and the paths in it are relative to
/// `directory`.
///
/// # Errors
/// All errors and warnings about the text and its files.
pub fn load_text(
    text: &str,
    path: &Path,
    directory: &Path,
    resolver: &dyn Resolver,
) -> Result<LoadedScenario, Problems> {
    let source = Source::new(path, text).in_directory(directory);
    let (scenario, warnings) = finish(|problems| {
        decode_scenario(
            &yaml::parse(&source, problems)?,
            StepSource::File,
            resolver,
            problems,
        )
    })?;
    Ok(LoadedScenario { scenario, warnings })
}

/// Reads the topology of a file, which may also be a scenario, or the default topology.
///
/// # Errors
/// All errors and warnings about the files.
pub fn load_topology(path: Option<&Path>, resolver: &dyn Resolver) -> Result<Cluster, Problems> {
    let decoded = finish(|problems| match path {
        Some(path) => Some(decode(&shipped::read(path, problems)?, resolver, problems)?.1),
        None => resolver.resolve_topology(None, problems),
    });
    decoded.map(|(cluster, _)| cluster)
}

/// Checks a scenario or a topology. Returns the scenario, if it is one, and the warnings.
///
/// # Errors
/// All errors and warnings about the files.
pub fn validate(
    path: &Path,
    resolver: &dyn Resolver,
) -> Result<(Option<Scenario>, Problems), Problems> {
    let decoded = finish(|problems| decode(&shipped::read(path, problems)?, resolver, problems));
    decoded.map(|((scenario, _), warnings)| (scenario, warnings))
}

/// Whether a file is a topology, not a scenario.
pub fn is_topology(node: &Node) -> bool {
    let has = |key| node.get(key).is_some();
    !has("steps") && (has("machines") || has("extends") || has("network"))
}

/// Reads a file of any kind: its topology, and the scenario if it is one.
fn decode(
    source: &Arc<Source>,
    resolver: &dyn Resolver,
    problems: &mut Problems,
) -> Option<(Option<Scenario>, Cluster)> {
    let node = yaml::parse(source, problems)?;
    if node.get("apiVersion").is_some() && node.get("kind").is_some() {
        problems
            .error(&node.place, "this is a Kubernetes manifest, not a scenario")
            .fix("use it as the `workload` of a topology; `quorate scenarios kill-one-master` prints a scenario");
        None
    } else if cluster_file::is_cluster(&node) {
        Some((
            None,
            cluster_file::decode(&node, &mut Scope::default(), problems)?,
        ))
    } else if is_topology(&node) {
        Some((None, resolver.resolve_topology(Some(&node), problems)?))
    } else {
        let scenario = decode_scenario(&node, StepSource::File, resolver, problems)?;
        let cluster = scenario.cluster.clone();
        Some((Some(scenario), cluster))
    }
}

/// Decodes a scenario from parsed YAML. Errors and warnings are added to `problems`.
pub fn decode_scenario(
    node: &Node,
    steps_from: StepSource,
    resolver: &dyn Resolver,
    problems: &mut Problems,
) -> Option<Scenario> {
    let mut node = node.clone();
    let mut overrides = resolver.overrides();
    if node.get("workload").is_some() {
        for change in overrides.extract_if(.., |change| change.is_about_workload()) {
            change.apply(&mut node, problems)?;
        }
    }
    let fields = SCENARIO.open(&node, problems)?;
    let name = fields.read("name", problems, |n, p| {
        name::decode_label(n, "a scenario", p)
    });
    fields.read("description", problems, text);
    let mut scope = Scope::default();
    let cluster = resolver.resolve_scenario(&node, &mut scope, problems);
    let own = fields.read("workload", problems, |node, problems| {
        workload::decode_own(node, problems)
    });
    match (&mut scope.workload, &own) {
        (Some(all), Some(own)) => all.parts.extend(own.parts.iter().cloned()),
        (_, None) if fields.get("workload").is_some() => scope.workload = None,
        _ => {}
    }
    let steps = fields
        .get("steps")
        .and_then(Node::items)
        .unwrap_or_default();
    scope.selections = steps.iter().flat_map(target::selections).collect();
    scope.runs = steps_from != StepSource::File || steps.iter().any(has_commands);
    let own = own.unwrap_or_default();
    let clients = fields.read("clients", problems, |node, problems| {
        clients::decode(node, &mut scope, problems)
    });
    let load = fields.read("load", problems, |n, p| load::decode(n, &scope, p));
    let always = fields.read("always", problems, |node, problems| {
        at_most(node, MAX_INVARIANTS, "invariants", problems)?;
        invariant::decode(node, &scope, problems)
    });
    let steps = fields.read("steps", problems, |n, p| step::decode(n, &scope, p));
    let repeat = fields.read("repeat", problems, |n, p| PER_MASTER.decode(n, p));
    let rounds = repeat
        .and(cluster.as_ref())
        .map_or(1, |it| it.masters().count());
    let steps = steps.map(|it| vec![it; rounds].concat());
    let finally = fields.read("finally", problems, |n, p| {
        step::decode_finally(n, &scope, p)
    });
    let source = &node.place.source;
    let mut scenario = Scenario {
        name: name?,
        path: shipped::as_written(&source.path),
        text: source.text.clone(),
        cluster: cluster?,
        workload: own,
        clients: clients.unwrap_or_default(),
        load: load.unwrap_or_default(),
        always: always.unwrap_or_default(),
        steps: steps?,
        finally: finally.unwrap_or_default(),
        steps_from,
        written: node.clone(),
        overrides,
        resolver: resolver.without_overrides(),
        scope,
    };
    if let Some(node) = fields.get("clients").filter(|_| !problems.has_errors()) {
        warn_of_inconclusive(node, &scenario, problems);
    }
    let requirements = requirements(&scenario);
    resolver.require(&mut scenario.cluster, &requirements, problems);
    Some(scenario)
}

/// Warns of each application whose lost writes would not change the verdict.
fn warn_of_inconclusive(node: &Node, scenario: &Scenario, problems: &mut Problems) {
    for entry in node.entries().unwrap_or_default() {
        let name = &entry.key;
        let invariants = scenario.invariants();
        if !invariants
            .iter()
            .any(|it| matches!(it, Invariant::WritesNoneLost(_)) && it.needs_audit(Some(name)))
        {
            problems
                .warning(
                    &entry.place,
                    format!("the scenario passes even if {name} loses writes"),
                )
                .fix(format!(
                    "add `writes: {{ of: {name}, none-lost: true }}` to `always`"
                ));
        }
    }
}

fn has_commands(step: &Node) -> bool {
    step.get("run").or(step.get("fault")).is_some()
}

/// What the builder must prepare for a scenario.
fn requirements(scenario: &Scenario) -> Requirements {
    let upgrades = scenario
        .steps
        .iter()
        .filter_map(|step| Some(step.place.with(step.upgrade()?.to.clone())));
    Requirements {
        scenario: scenario.written.place.with(scenario.name.clone()),
        etcd_disk: scenario.fills_disk(),
        upgrades: upgrades.collect(),
        addresses: literal_addresses(scenario),
    }
}

/// The addresses in the URLs, commands and manifests of a scenario.
fn literal_addresses(scenario: &Scenario) -> BTreeSet<Ipv4Addr> {
    let mut addresses: BTreeSet<_> = scenario
        .apps()
        .iter()
        .flat_map(|app| addresses_in(app.address()))
        .collect();
    let mut scripts = BTreeSet::new();
    for step in scenario.steps.iter().chain(&scenario.finally) {
        if let Some(fault) = step.custom_fault() {
            addresses.extend(fault.texts().flat_map(|text| addresses_in(text)));
        }
        let Action::Run(Procedure { command, .. }) = &step.action else {
            continue;
        };
        addresses.extend(addresses_in(command));
        let script = step
            .place
            .source
            .directory()
            .join(command.split_whitespace().next().unwrap_or_default());
        let is_new = script
            .canonicalize()
            .is_ok_and(|script| scripts.insert(script));
        if is_new && let Ok(script) = Source::open(&script, step.place.source.directory()) {
            addresses.extend(addresses_in(&script.text));
        }
    }
    for part in scenario.workload_parts() {
        addresses.extend(
            part.manifest()
                .into_iter()
                .flat_map(|it| addresses_in(&it.text)),
        );
    }
    addresses
}

fn addresses_in(text: &str) -> impl Iterator<Item = Ipv4Addr> {
    text.split(|c: char| !c.is_ascii_digit() && c != '.')
        .filter_map(|word| word.parse().ok())
}
