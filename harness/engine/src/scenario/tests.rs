//! Generates parts of the documentation: the keys of scenario files from the JSON Schemas, the
//! sections of faults and checks from their declarations, and the scenarios that ship.

use std::path::Path;

use quorate_builder::topology::LoadOptions;
use quorate_model::{FaultAction, FaultMode};
use quorate_steps::check::{KEYS as CHECKS, syntax as check};
use quorate_steps::fault;
use quorate_steps::fault::Changes;
use quorate_syntax::workload;
use quorate_syntax::{Table, duration, name, percentage, size, target};
use serde_json::Value as Json;

use super::{SCENARIOS, ShippedScenario};

/// The pages with tables of keys, each with the headings that tables on other pages link to.
const PAGES: [(&str, &[&str]); 8] = [
    ("scenario", &[]),
    ("steps", &["steps", "run"]),
    ("targets", &["targets"]),
    ("checks", &["checks"]),
    (
        "invariants",
        &["invariants", "clients", "connections-that-stay-open"],
    ),
    ("topology", &["topology", "machines", "workload", "images"]),
    ("cluster-file", &[]),
    ("evaluation", &[]),
];
const END: &str = "<!-- end -->";

/// The mappings whose keys make up one table.
fn mappings(table: &str) -> Vec<Json> {
    let scenario = super::SCENARIO.schema();
    let mut topology = quorate_builder::topology::schema();
    let cluster = quorate_syntax::cluster_file::CLUSTER.schema();
    // The required keys of a topology without `extends`.
    topology["required"] = topology["else"]["required"].clone();
    let steps = scenario["properties"]["steps"]["items"]["oneOf"]
        .as_array()
        .unwrap();
    let always = scenario["properties"]["always"]["items"]["anyOf"]
        .as_array()
        .unwrap();
    let attached = &cluster["properties"]["machines"]["additionalProperties"];
    match table {
        "cluster" => vec![cluster.clone()],
        "cluster machines" => vec![attached.clone()],
        "power" => vec![attached["properties"]["power"].clone()],
        "scenario" => vec![scenario.clone()],
        "topology" => vec![topology],
        "steps" => steps.clone(),
        "upgrade" => vec![quorate_steps::upgrade::UPGRADE.schema()],
        "workload" => [&workload::APPLY, &workload::CHART, &workload::COMMAND]
            .map(|table| table.schema())
            .to_vec(),
        "checks" => always.last().unwrap()["oneOf"].as_array().unwrap().clone(),
        "machines" => {
            vec![topology["else"]["properties"]["machines"]["additionalProperties"].clone()]
        }
        key => {
            let mappings = always.iter().chain([&topology, &scenario]).chain(steps);
            let found = mappings
                .map(|mapping| &mapping["properties"][key])
                .find(|value| !value.is_null());
            let found = found.expect(key);
            // The key may also have a short form.
            let forms = found["anyOf"].as_array().into_iter().flatten();
            let mut forms = [found].into_iter().chain(forms);
            vec![
                forms
                    .find(|it| it["properties"].is_object())
                    .unwrap()
                    .clone(),
            ]
        }
    }
}

/// The rows of a mapping's keys, required keys first. If the table has several mappings, arrows
/// mark all keys but the first of each.
fn rows(mapping: &Json, several: bool) -> String {
    let properties = mapping["properties"].as_object().unwrap();
    let required: Vec<_> = mapping["required"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Json::as_str)
        .collect();
    let optional = properties
        .keys()
        .map(String::as_str)
        // Every step and invariant can have this one, which has a section of its own.
        .filter(|key| !required.contains(key) && !["known-failure", "except"].contains(key));
    let keys = required.iter().copied().chain(optional);
    let row = |(at, key): (usize, &str)| {
        let arrow = if several && at > 0 { "↳ " } else { "" };
        let mark = if required.contains(&key) {
            ""
        } else {
            " (optional)"
        };
        let schema = &properties[key];
        let meaning = properties[key]["description"].as_str().unwrap();
        format!(
            "| {arrow}`{key}`{mark} | {} | {meaning} |\n",
            value(key, schema)
        )
    };
    keys.enumerate().map(row).collect()
}

/// The values that a key can have.
fn value(key: &str, schema: &Json) -> String {
    let words = |words: &[Json]| {
        words
            .iter()
            .map(|word| format!("`{}`", word.as_str().unwrap()))
            .collect::<Vec<_>>()
    };
    let kinds = [
        ("oneOf", target::schema(), "[target](#targets)"),
        (
            "oneOf",
            check::EXPECTED.schema(),
            "[check](#checks) with `within`",
        ),
        ("pattern", duration::schema(), "duration"),
        ("pattern", size::schema(), "size"),
        ("pattern", percentage::schema(), "percentage"),
    ];
    if let Some((_, _, name)) = kinds
        .iter()
        .find(|(part, kind, _)| schema[part] == kind[part])
    {
        (*name).to_owned()
    } else if matches!(key, "labels" | "headers" | "set") {
        "mapping".to_owned()
    } else if key == "clients" {
        "[mapping](clients.md)".to_owned()
    } else if schema["type"] == "object" {
        format!("[mapping](#{key})")
    } else if schema["anyOf"][0] == target::schema() && schema["anyOf"][1]["type"] == "object" {
        format!("[target](#targets) or [mapping](#{key})")
    } else if let Some(all) = schema["enum"].as_array() {
        words(all).join(", ")
    } else if let Some(examples) = schema["examples"].as_array() {
        format!("such as {}", words(&examples[..1]).concat())
    } else if let (Some(min), Some(max)) = (schema["minimum"].as_u64(), schema["maximum"].as_u64())
    {
        format!("{min} to {max}")
    } else if schema["type"] == "boolean" {
        "`true` or `false`".to_owned()
    } else if let Some(only) = schema["const"].as_bool() {
        format!("`{only}`")
    } else {
        let is_name = [name::label_schema(), name::object_schema()]
            .iter()
            .any(|it| it["pattern"] == schema["pattern"]);
        let other = match key {
            "hold" => "duration, or [check](#checks) with `for`",
            "run" => "command or [mapping](#run)",
            "pods" if schema["anyOf"].is_array() => "1 to 1000, or `at-least NUMBER`",
            "kubeadm" => "path, mapping or list",
            "taints" | "containers" => "list",
            "not" => "[check](#checks)",
            "steps" => "list of [steps](#steps)",
            "always" => "list of [invariants](#invariants)",
            "finally" => "list of [`run`](#run) steps",
            "on" if !schema["type"].is_string() => "`host` or [target](#targets)",
            "topology" => "name, path or [mapping](#topology)",
            "extends" => "name or path",
            "workload" => "one [part](#workload), or a list",
            "images" => "[list](#images)",
            "values" => "path, or a list",
            "apply" | "chart" => "path or address",
            "haproxy" | "nginx" | "kube-vip" => "path",
            "keepalived" => "path, or a list",
            "from" if !is_name => "`others`, `other-masters` or [target](#targets)",
            "ports" => "such as `[2379, 2380]`",
            "network" => "such as `172.27.11.0/24`",
            "pod-subnet" => "such as `10.244.0.0/16`",
            "ip" => "such as `172.27.11.10`",
            "api" | "writes" => "word or [mapping](#clients)",
            "http" | "tcp" | "lookup" => "text or [mapping](#clients)",
            "delete-pod" | "kill-pod" => return format!("labels or [mapping](#{key})"),
            "version" | "to" => "such as `1.36`",
            "description" => "text",
            _ if is_name => "name",
            _ => "text",
        };
        other.to_owned()
    }
}

fn keys(table: &str) -> String {
    let mappings = mappings(table);
    let mut rows: String = mappings
        .iter()
        .map(|mapping| rows(mapping, mappings.len() > 1))
        .collect();
    for (page, headings) in PAGES {
        for heading in headings {
            rows = rows.replace(&format!("(#{heading})"), &format!("({page}.md#{heading})"));
        }
    }
    format!("| key | value | meaning |\n|---|---|---|\n{rows}")
}

fn scenarios(group: &str) -> String {
    let (_, scenarios) = SCENARIOS
        .iter()
        .find(|(title, _)| *title == group)
        .expect(group);
    let row = |ShippedScenario {
                   name,
                   question,
                   minutes,
                   in_suite,
                   ..
               }: &ShippedScenario| {
        let suite = if *in_suite { "yes" } else { "" };
        format!("| {question} | [`{name}`](../../scenarios/{name}.yaml) | {minutes} | {suite} |\n")
    };
    let rows: String = scenarios.iter().map(row).collect();
    format!("| Question | Scenario | Minutes | In the suite |\n|---|---|---|---|\n{rows}")
}

/// The action of the example of a fault.
fn example(key: &fault::Key) -> FaultAction {
    let text = format!(
        "name: a\ntopology: stacked-3\nsteps:\n  - {}",
        key.field.example
    );
    let here = Path::new(".");
    let loaded = super::load_text(&text, here, here, &LoadOptions::default()).unwrap();
    loaded.scenario.steps[0].fault().unwrap().verb.clone()
}

/// One section for each fault or check, from its declaration.
fn sections(kind: &str) -> String {
    let sections: Vec<String> = match kind {
        "faults" => fault::KEYS.iter().copied().map(fault_section).collect(),
        "checks" => CHECKS
            .iter()
            .filter(|key| !key.doc.is_empty())
            .map(|key| format!("### `{}`\n\n{}\n", key.fields[0].name, key.doc))
            .collect(),
        _ => panic!("there are no sections for `{kind}`"),
    };
    format!("\n{}\n", sections.join("\n"))
}

fn fault_section(key: &'static fault::Key) -> String {
    let name = key.name();
    let step = key.table().schema();
    let schema = &step["properties"][name];
    let summary = schema["description"].as_str().unwrap();
    let ending = match example(key).mode {
        FaultMode::Transient => " The fault ends by itself.",
        FaultMode::Lasting => " The fault stays active until you revert it.",
        FaultMode::Revert => "",
    };
    let mut text = format!(
        "### `{name}`\n\n{summary}.{ending}\n\n```yaml\n- {}\n```\n",
        key.field.example
    );
    if !key.doc.is_empty() {
        text += &format!("\n{}\n", key.doc);
    }
    if schema["properties"].is_object() || schema["anyOf"][1]["properties"].is_object() {
        text += &format!("\n{}", keys(name));
    }
    text
}

/// The table of faults or checks in the cheat sheet, with an example and the summary of each.
fn examples(kind: &str) -> String {
    let tables: Vec<Table> = match kind {
        "faults" => fault::KEYS.iter().map(|key| key.table()).collect(),
        "checks" => check::INVARIANT.tables.clone(),
        _ => panic!("there are no examples for `{kind}`"),
    };
    let row = |table: &Table| {
        let required = table.fields.iter().filter(|field| field.required);
        let example = Vec::from_iter(required.map(|field| field.example)).join(", ");
        let schema = table.schema();
        let summary = schema["properties"][table.fields[0].name]["description"]
            .as_str()
            .unwrap();
        // Only the summaries of checks have links.
        let summary = summary.replace("](#", "](checks.md#");
        format!("| `{example}` | {summary} |\n")
    };
    let rows: String = tables.iter().map(row).collect();
    format!("| YAML | meaning |\n|---|---|\n{rows}")
}

/// What faults change. Those that change the same share a row.
fn changes(_: &str) -> String {
    let mut rows: Vec<(Vec<String>, Changes)> = Vec::new();
    for key in fault::KEYS {
        let verb = &example(key);
        let Some(changes) = fault::spec(verb).changes else {
            continue;
        };
        match rows.last_mut().filter(|(_, same)| *same == changes) {
            Some((names, _)) => names.push(format!("`{}`", verb.name)),
            None => rows.push((vec![format!("`{}`", verb.name)], changes)),
        }
    }
    let row = |(names, changes): &(Vec<String>, Changes)| {
        let end = if changes.ends_itself {
            "ends after 5 minutes"
        } else {
            "**stays** until `quorate clean`"
        };
        format!("| {} | {} | {end} |\n", names.join(", "), changes.how)
    };
    let rows: String = rows.iter().map(row).collect();
    format!("| fault | what it does | if this host fails |\n|---|---|---|\n{rows}")
}

/// The page with new tables. Each begins with a comment that starts with `start` and has the name
/// of the table.
fn filled(page: &str, start: &str, table: fn(&str) -> String) -> String {
    let mut parts = page.split(start);
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once(" -->").expect("a table has a name");
        let (_, rest) = rest.split_once(END).expect("a table has an end");
        text += &format!("{start}{name} -->\n{}{END}{rest}", table(name));
    }
    text
}

#[test]
fn the_reference_of_scenario_files_is_current() {
    for (page, _) in PAGES {
        assert_current(&format!("reference/{page}.md"), "<!-- keys: ", keys);
        assert_current(&format!("reference/{page}.md"), "<!-- sections: ", sections);
    }
    assert_current("reference/syntax.md", "<!-- examples: ", examples);
}

#[test]
fn the_guide_to_scenarios_is_current() {
    assert_current("how-to/choose-a-scenario.md", "<!-- scenarios: ", scenarios);
}

#[test]
fn the_list_of_changes_is_current() {
    assert_current(
        "reference/what-quorate-changes.md",
        "<!-- changes: ",
        changes,
    );
}

fn assert_current(page: &str, start: &str, table: fn(&str) -> String) {
    let path = Path::new("../../docs").join(page);
    let text = std::fs::read_to_string(&path).unwrap();
    let current = filled(&text, start, table);
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(path, current).unwrap();
    }
    assert!(
        text == current,
        "docs/{page} is out of date: run this test with UPDATE_DOCS=1"
    );
}

#[test]
fn masking_leaves_the_shipped_scenarios_as_they_are() {
    for shipped in super::SCENARIOS.iter().flat_map(|(_, group)| *group) {
        assert_eq!(quorate_model::secret::mask(shipped.text()), shipped.text());
    }
}
