//! The workload of a topology.

use std::sync::Arc;

use super::LoadOptions;
use super::shipped::WORKLOADS;
use crate::model::Workload;
use crate::syntax::{Node, Problems, Source, quoted, text, yaml};

pub(super) fn decode(
    node: &Node,
    options: &LoadOptions,
    problems: &mut Problems,
) -> Option<Workload> {
    let source = WORKLOADS.find(text(node, problems)?, &node.place, problems)?;
    let objects = yaml::documents(&source, problems)?
        .iter()
        .flat_map(objects)
        .collect();
    // Other people's clusters have their own workload.
    if options.cluster.is_none() {
        check_images(&source, problems);
    }
    Some(Workload::Manifest {
        path: source.path.clone(),
        text: source.text.clone(),
        objects,
    })
}

/// Warns about images that Quorate does not bring to the machines. They cannot pull any.
fn check_images(source: &Arc<Source>, problems: &mut Problems) {
    for (number, line) in source
        .text
        .lines()
        .enumerate()
        .filter(|(_, line)| !line.trim_start().starts_with('#'))
    {
        let Some((_, image)) = line.split_once("image: ") else {
            continue;
        };
        let image = image
            .trim_start()
            .split([' ', ',', '}'])
            .next()
            .unwrap_or_default()
            .trim_matches(['"', '\'']);
        if !["hectorvido/sh-cgi", "/pause:"]
            .iter()
            .any(|known| image.contains(known))
        {
            let problem = format!(
                "the machines that Quorate builds have no image {}",
                quoted(image)
            );
            let fix = "write `image: docker.io/hectorvido/sh-cgi:latest`, which answers HTTP on port 8080";
            problems.warning(&source.line(number), problem).fix(fix);
        }
    }
}

/// The kinds of the objects in a document, and their names as in checks.
fn objects(document: &Node) -> Vec<(String, String)> {
    if let Some(items) = document.get("items").and_then(Node::items) {
        return items.iter().flat_map(objects).collect();
    }
    let metadata = |key| document.get("metadata")?.get(key)?.scalar();
    let Some((kind, name)) = document
        .get("kind")
        .and_then(Node::scalar)
        .zip(metadata("name"))
    else {
        return vec![];
    };
    let namespace = metadata("namespace").filter(|namespace| *namespace != "default");
    let name = namespace.map_or_else(
        || name.to_owned(),
        |namespace| format!("{namespace}/{name}"),
    );
    vec![(kind.to_owned(), name)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_come_from_all_documents_and_lists() {
        let manifest = "\
            kind: DaemonSet\nmetadata: { name: one, labels: { a: b } }\nspec: { x: [1, 2] }\n---\n# nothing\n---\n\
            kind: List\nitems:\n- kind: Deployment\n  metadata: { name: two, namespace: default }\n\
            - kind: DaemonSet\n  metadata: { name: three, namespace: other }\n- kind: Service\n  metadata: { name: four }\n";
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), manifest).unwrap();
        let mut problems = Problems::default();
        let source = crate::syntax::file::read(file.path(), &mut problems).unwrap();
        let mut found: Vec<_> = yaml::documents(&source, &mut problems)
            .unwrap()
            .iter()
            .flat_map(objects)
            .collect();
        found.sort();
        let expected = [
            ("DaemonSet", "one"),
            ("DaemonSet", "other/three"),
            ("Deployment", "two"),
            ("Service", "four"),
        ];
        assert_eq!(
            found,
            expected.map(|(kind, name)| (kind.to_owned(), name.to_owned()))
        );
    }
}
