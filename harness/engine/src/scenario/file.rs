//! Scenario and topology files as a whole.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use quorate_builder::topology::{self, LoadOptions, images, library};
use quorate_model::source::{Place, Source};
use quorate_model::{Cluster, DEFAULT_NETWORK, Machine, Origin, Role, relocate};
use quorate_steps::check::{Invariant, invariant};
use quorate_steps::procedure::Procedure;
use quorate_steps::{clients, load};
use quorate_syntax::table::Words;
use quorate_syntax::{
    Field, Node, Problems, Scope, Table, Value, at_most, cluster_file, file, finish, foreign, name,
    overrides, target, text, text_schema, workload, yaml,
};

use super::{Action, Scenario, StepSource, shipped, step, versions};

const MOST_INVARIANTS: usize = 100;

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
            topology::reference_schema,
        ),
        Field::optional(
            "workload: shop.yaml",
            "What to install before the first step and remove at the end, on your own cluster too: manifests, Kustomize folders and Helm charts",
            workload::schema,
        ),
        Field::optional(
            "images: [shop:dev]",
            "Images that no registry has, besides those of the topology: names in Docker on this host, or paths of archives",
            images::schema,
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

static PER_MASTER: Words<()> = Words {
    what: "`per-master`",
    words: &[("per-master", ())],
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
pub fn load(path: &Path, options: &LoadOptions) -> Result<LoadedScenario, Problems> {
    match validate(path, options)? {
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
/// `folder`.
///
/// # Errors
/// All errors and warnings about the text and its files.
pub fn load_text(
    text: &str,
    path: &Path,
    folder: &Path,
    options: &LoadOptions,
) -> Result<LoadedScenario, Problems> {
    let source = Source::new(path, text).in_folder(folder);
    let (scenario, warnings) = finish(|problems| {
        decode_scenario(
            &yaml::parse(&source, problems)?,
            StepSource::File,
            options,
            problems,
        )
    })?;
    Ok(LoadedScenario { scenario, warnings })
}

/// Reads the topology of a file, which may also be a scenario, or the default topology.
///
/// # Errors
/// All errors and warnings about the files.
pub fn load_topology(path: Option<&Path>, options: &LoadOptions) -> Result<Cluster, Problems> {
    let read = |problems: &mut Problems| match path {
        Some(path) => shipped::read(path, problems),
        None => library::default(),
    };
    finish(|problems| decode(&read(problems)?, options, problems))
        .map(|((_, topology), _)| topology)
}

/// Checks a scenario or a topology. Returns the scenario, if it is one, and the warnings.
///
/// # Errors
/// All errors and warnings about the files.
pub fn validate(
    path: &Path,
    options: &LoadOptions,
) -> Result<(Option<Scenario>, Problems), Problems> {
    let decoded = finish(|problems| decode(&shipped::read(path, problems)?, options, problems));
    decoded.map(|((scenario, _), warnings)| (scenario, warnings))
}

/// Reads a file of any kind: its topology, and the scenario if it is one.
fn decode(
    source: &Arc<Source>,
    options: &LoadOptions,
    problems: &mut Problems,
) -> Option<(Option<Scenario>, Cluster)> {
    let node = foreign::parse(source, problems)?;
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
    } else if topology::is_topology(&node) {
        Some((
            None,
            topology::decode(&node, options, &mut Scope::default(), problems)?,
        ))
    } else {
        let scenario = decode_scenario(&node, StepSource::File, options, problems)?;
        let topology = scenario.cluster.clone();
        Some((Some(scenario), topology))
    }
}

/// Decodes a scenario from parsed YAML. Errors and warnings are added to `problems`.
pub fn decode_scenario(
    node: &Node,
    steps_from: StepSource,
    options: &LoadOptions,
    problems: &mut Problems,
) -> Option<Scenario> {
    let mut node = node.clone();
    let mut options = options.clone();
    if node.get("workload").is_some() {
        for change in options
            .overrides
            .extract_if(.., |it| it.is_about_workload())
        {
            change.apply(&mut node, problems)?;
        }
    }
    let options = &options;
    let fields = SCENARIO.open(&node, problems)?;
    let name = fields.read("name", problems, |n, p| {
        name::decode_label(n, "a scenario", p)
    });
    fields.read("description", problems, text);
    let mut scope = Scope::default();
    let mut topology = fields.read("topology", problems, |node, problems| {
        // Another topology takes the changes of the command line.
        let unchanged = LoadOptions::default();
        let is_replaced = options.topology.is_some();
        let options = if is_replaced { &unchanged } else { options };
        let mut topology = topology::decode(node, options, &mut scope, problems)?;
        if node.entries().is_some() && node.get("name").is_none() {
            topology.name.clone_from(name.as_ref()?);
        }
        Some(topology)
    });
    if options.cluster.is_some() || options.topology.is_some() {
        scope = Scope::default();
        let found = replacement(options, &mut scope, problems);
        // The topology says what the scenario needs.
        if let (Some(wanted), Some(found), Some(node)) = (&topology, &found, fields.get("topology"))
        {
            check_size(wanted, found, &node.place, problems)?;
        }
        topology = found;
    }
    let images = fields.read("images", problems, |n, p| images::decode(n, options, p));
    if let Some(Origin::Built(recipe)) = topology.as_mut().map(|it| &mut it.origin) {
        recipe.images.extend(images.unwrap_or_default());
    }
    let own = fields.read("workload", problems, |node, problems| {
        workload::decode_own(node, &scope, problems)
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
    scope.choices = steps.iter().flat_map(target::choices).collect();
    scope.runs = steps_from != StepSource::File || steps.iter().any(has_commands);
    let mut own = own.unwrap_or_default();
    let clients = fields.read("clients", problems, |node, problems| {
        clients::decode(node, &mut scope, &mut own.parts, problems)
    });
    let load = fields.read("load", problems, |n, p| load::decode(n, &scope, p));
    let always = fields.read("always", problems, |node, problems| {
        at_most(node, MOST_INVARIANTS, "invariants", problems)?;
        invariant::decode(node, &scope, problems)
    });
    let steps = fields.read("steps", problems, |n, p| step::decode(n, &scope, p));
    let repeat = fields.read("repeat", problems, |n, p| PER_MASTER.decode(n, p));
    let rounds = repeat
        .and(topology.as_ref())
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
        cluster: topology?,
        workload: own,
        clients: clients.unwrap_or_default(),
        load: load.unwrap_or_default(),
        always: always.unwrap_or_default(),
        steps: steps?,
        finally: finally.unwrap_or_default(),
        steps_from,
        written: node.clone(),
        options: options.clone(),
        scope,
    };
    if let Some(node) = fields.get("clients").filter(|_| !problems.has_errors()) {
        warn_of_unjudged(node, &scenario, problems);
    }
    versions::choose(&mut scenario, options, problems);
    if let Some((machine, address)) = fixed_address(&scenario) {
        if options.network.is_some() && machine.ip != address {
            let name = &machine.name;
            let ip = machine.ip;
            problems
                .warning(&node.place, format!("the scenario names {address}, but the address of {name} is now {ip}"))
                .fix("name the machine instead; scripts have its address in a variable, such as `$IP_MASTER1`");
        }
        if let Origin::Built(recipe) = &mut scenario.cluster.origin {
            recipe.any_network = false;
        }
    }
    Some(scenario)
}

/// The cluster or the topology that the command line names.
fn replacement(
    options: &LoadOptions,
    scope: &mut Scope,
    problems: &mut Problems,
) -> Option<Cluster> {
    if let Some(cluster) = &options.cluster {
        return cluster_file::decode_file(cluster, scope, problems).map(cluster_file::resolve_api);
    }
    let path = options.topology.as_ref()?;
    let written = path.display().to_string();
    let node = if written.contains(['/', '.']) {
        foreign::parse(&file::read(path, problems)?, problems)?
    } else {
        Node {
            place: overrides::command_line(&written).line(0),
            value: Value::Scalar(written),
        }
    };
    topology::decode(&node, options, scope, problems)
}

/// Warns of each application whose lost writes would not change the verdict.
fn warn_of_unjudged(node: &Node, scenario: &Scenario, problems: &mut Problems) {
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

/// A machine whose default address is repeated where Quorate cannot change it: in a URL, a command
/// or a manifest.
fn fixed_address(scenario: &Scenario) -> Option<(&Machine, Ipv4Addr)> {
    let topology = &scenario.cluster;
    topology.recipe()?;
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
            .folder()
            .join(command.split_whitespace().next().unwrap_or_default());
        let is_new = script
            .canonicalize()
            .is_ok_and(|script| scripts.insert(script));
        if is_new && let Ok(script) = Source::open(&script, step.place.source.folder()) {
            addresses.extend(addresses_in(&script.text));
        }
    }
    for part in scenario.workloads().flat_map(|workload| &workload.parts) {
        addresses.extend(
            part.manifest()
                .into_iter()
                .flat_map(|it| addresses_in(&it.text)),
        );
    }
    let mut machines = topology
        .machines
        .values()
        .map(|machine| (machine, relocate(machine.ip, DEFAULT_NETWORK)));
    machines.find(|(_, address)| addresses.contains(address))
}

fn addresses_in(text: &str) -> impl Iterator<Item = Ipv4Addr> {
    text.split(|c: char| !c.is_ascii_digit() && c != '.')
        .filter_map(|word| word.parse().ok())
}

/// Reports a cluster that is too small for a scenario.
fn check_size(
    wanted: &Cluster,
    found: &Cluster,
    place: &Place,
    problems: &mut Problems,
) -> Option<()> {
    for role in [Role::Master, Role::Worker, Role::Etcd] {
        let [wanted, found] = [wanted, found].map(|topology| topology.of_role(role).count());
        // The owner of a cluster with fewer than three masters should see it fail.
        let is_usual = role == Role::Master && wanted <= 3;
        if found < wanted && !is_usual {
            let problem = format!(
                "this scenario needs {wanted} {}, but the cluster has {found}",
                role.plural()
            );
            let fix = "name a smaller topology, such as `stacked-3`, or run `kill-each-master`, which fits any number of masters";
            problems.error(place, problem).fix(fix);
            return None;
        }
    }
    Some(())
}
