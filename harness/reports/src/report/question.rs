//! Summarizes the scenario and the cluster for readers who have not seen the scenario file.

use quorate_model::Role;

use super::Summary;

/// How many faults the question names.
const MOST_FAULTS: usize = 6;

/// The first rows of a report, each with its label.
pub(super) fn question(summary: &Summary) -> Vec<(&'static str, String)> {
    let description = summary.run.description.as_deref().unwrap_or_default();
    let first_paragraph = description
        .split("\n\n")
        .next()
        .unwrap_or_default()
        .trim()
        .replace('\n', " ");
    let rows = [
        ("asked", first_paragraph),
        ("faults", faults(summary)),
        ("cluster", cluster(summary)),
    ];
    rows.into_iter()
        .filter(|(_, text)| !text.is_empty())
        .collect()
}

fn faults(summary: &Summary) -> String {
    let of_steps = summary.faults.iter().filter(|it| it.step.is_some());
    let mut titles = Vec::from_iter(of_steps.map(|it| it.title.clone()));
    if titles.len() > MOST_FAULTS {
        let more = titles.split_off(MOST_FAULTS).len();
        titles.push(format!("and {more} more"));
    }
    titles.join("; ")
}

fn cluster(summary: &Summary) -> String {
    let settings = &summary.settings;
    let Some(name) = summary.run.cluster.as_ref().or(settings.get("topology")) else {
        return String::new();
    };
    let mut parts = Vec::new();
    for role in Role::ALL {
        let machines = settings
            .iter()
            .filter(|(name, _)| name.starts_with("machines."));
        match machines
            .filter(|(_, it)| it.split(',').next() == Some(&role.to_string()))
            .count()
        {
            0 => {}
            1 => parts.push(format!("1 {role}")),
            count => parts.push(format!("{count} {}", role.plural())),
        }
    }
    for (name, title) in [("kubernetes", "Kubernetes"), ("etcd", "etcd")] {
        let artifact = summary.artifacts.iter().find(|it| it.name == name);
        parts.extend(artifact.map(|it| format!("{title} {}", it.version)));
    }
    parts.extend(summary.provider.iter().map(|it| format!("on {}", it.name)));
    let changes = summary.run.options.windows(2).filter(|it| it[0] == "--set");
    parts.extend(changes.map(|it| format!("with {}", it[1])));
    format!("{name}: {}", parts.join(", "))
}
