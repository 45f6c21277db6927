//! `upgrade`: the step, and the two versions of Kubernetes that a scenario with this step needs.

use std::time::Duration;

use serde_json::{Value as Json, json};

use super::procedure::{AT_ONCE, FAILS_WITH, UpgradeStep, WHILE, decode_common};
use super::{LoadOptions, Procedure, Scenario, kubernetes};
use crate::model::Origin;
use crate::problem::Problem;
use crate::syntax::{Field, Node, Problems, Scope, Table, target};
use crate::written;

/// The time limit for one machine. kubeadm waits for five minutes before it rolls back, and is run
/// a second time.
const LIMIT: Duration = Duration::from_secs(15 * 60);

pub(super) static UPGRADE: Table = Table {
    what: "`upgrade`",
    fields: &[
        Field::required(
            "on: master1",
            "Masters or workers to upgrade, one after the other",
            target::schema,
        ),
        Field::optional(
            "to: 1.34",
            "New version, the same in all steps. Default: `kubernetes.version` of the topology, or else Quorate's default",
            kubernetes::version_schema,
        ),
        AT_ONCE,
        FAILS_WITH,
        WHILE,
    ],
};

pub(super) fn schema() -> Json {
    json!({ "anyOf": [target::schema(), UPGRADE.schema()] })
}

/// Reads a target, or a mapping with more.
pub(super) fn decode(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Procedure> {
    let (on, to, common) = match node.entries() {
        None => (node, None, Procedure::default()),
        Some(_) => {
            let fields = UPGRADE.open(node, problems)?;
            let to = fields.read("to", problems, kubernetes::decode_version);
            (
                fields.get("on")?,
                to,
                decode_common(&fields, scope, problems),
            )
        }
    };
    let attempts = if common.fails_with.is_some() { 1 } else { 2 };
    let command = format!("set -- {attempts}\n{}", include_str!("upgrade.sh"));
    let on = Some(target::decode(on, scope, problems)?);
    Some(Procedure {
        command,
        on,
        within: LIMIT,
        upgrade: Some(Box::new(UpgradeStep { to })),
        ..common
    })
}

/// Writes both versions into the topology, as far as they are known before a run. Options of the
/// command line override the file.
pub(super) fn choose_versions(
    scenario: &mut Scenario,
    options: &LoadOptions,
    problems: &mut Problems,
) {
    if options.upgraded_from.is_some() && !scenario.upgrades() {
        let problem = format!(
            "`--from` is for upgrades, but {} has no step `upgrade`",
            scenario.name
        );
        problems
            .option_error(problem)
            .fix("use `--kubernetes-version`");
    }
    let Origin::Built(recipe) = &mut scenario.topology.origin else {
        return;
    };
    let kubernetes = &mut recipe.kubernetes;
    let mut named = scenario
        .steps
        .iter()
        .filter_map(|step| Some((step, step.upgrade()?.to.as_ref()?)));
    let first = named
        .next()
        .filter(|_| options.kubernetes_version.is_none());
    if let Some((step, to)) = first {
        if let Some((other, _)) = named.find(|(_, version)| *version != to) {
            let problem = format!(
                "a scenario can only upgrade to one version, and line {} names {to}",
                step.line()
            );
            problems
                .error(&other.place, problem)
                .fix(format!("write `to: {to}`, or use another scenario"));
        }
        kubernetes.upgraded_from = kubernetes
            .version
            .replace(to.clone())
            .filter(|from| from != to);
    }
    let Some(from) = options
        .upgraded_from
        .clone()
        .or(kubernetes.upgraded_from.take())
    else {
        return;
    };
    match from.upgrade(kubernetes.version.as_ref()) {
        Ok(to) => kubernetes.version = Some(to),
        Err(Problem { what, fix }) => match first {
            Some((step, _)) => _ = problems.error(&step.place, what).fix(fix),
            None => _ = problems.option_error(what).fix(fix),
        },
    }
    kubernetes.upgraded_from = Some(from);
}

impl written::Procedure {
    /// Upgrades Kubernetes on masters or workers with kubeadm, one after the other. Upgrade the
    /// first master alone: it also changes the configuration of the whole cluster.
    ///
    /// YAML: `upgrade: { on: master1 }`
    pub fn upgrade(on: impl Into<written::Target>) -> Self {
        Self(json!({ "upgrade": { "on": on.into() } }))
    }

    /// Sets the new version of Kubernetes, such as `1.36`. It must be the same in all upgrades of a
    /// test. Only for upgrades.
    ///
    /// YAML: `upgrade: { on: master1, to: "1.34" }`
    pub fn to(self, version: impl Into<String>) -> Self {
        self.with("to", version.into())
    }
}

#[cfg(test)]
mod tests {
    use crate::scenario::{LoadOptions, load};

    #[test]
    fn the_file_and_the_options_choose_both_versions() {
        // The topology's version, `to` of two steps, `--from` and `--to`.
        for (given, expected) in [
            (["", "", "", "", ""], " to "),
            (["1.33", "", "", "", ""], " to 1.33"),
            (["", "", "1.33", "", ""], " to 1.33"),
            (["1.32.1", "1.33", "1.33", "", ""], "1.32.1 to 1.33"),
            (["1.32", "1.33", "", "", "1.31"], " to 1.31"),
            (["", "", "", "1.30", ""], "1.30 to 1.31"),
            (["", "", "", "1.34.1", "1.34.3"], "1.34.1 to 1.34.3"),
            (
                ["", "1.33", "1.34", "", ""],
                "a scenario can only upgrade to one version, and line 4 names 1.33",
            ),
            (
                ["1.31", "1.33", "", "", ""],
                "cannot upgrade Kubernetes from 1.31 to 1.33",
            ),
            (
                ["", "", "", "1.34", "1.34"],
                "cannot upgrade Kubernetes from 1.34 to 1.34",
            ),
            (
                ["", "", "", "1.34.3", "1.34.1"],
                "cannot upgrade Kubernetes from 1.34.3 to 1.34.1",
            ),
            (
                ["", "", "", "1.20", ""],
                "Quorate does not support Kubernetes 1.21",
            ),
        ] {
            let key = |key: &str, at: usize| {
                if given[at].is_empty() {
                    String::new()
                } else {
                    format!("{key}: {}", given[at])
                }
            };
            let topology = format!(
                "{{ extends: single, kubernetes: {{ {} }} }}",
                key("version", 0)
            );
            let steps = [1, 2]
                .map(|at| format!("- upgrade: {{ on: master1, {} }}\n", key("to", at)))
                .concat();
            let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
            std::fs::write(
                &file,
                format!("name: up\ntopology: {topology}\nsteps:\n{steps}"),
            )
            .unwrap();
            let [upgraded_from, kubernetes_version] = [3, 4].map(|at| given[at].parse().ok());
            let found = match load(
                file.path(),
                &LoadOptions {
                    upgraded_from,
                    kubernetes_version,
                    ..LoadOptions::default()
                },
            ) {
                Ok(loaded) => {
                    let chosen = loaded
                        .scenario
                        .topology
                        .recipe()
                        .unwrap()
                        .kubernetes
                        .clone();
                    [chosen.upgraded_from, chosen.version]
                        .map(|it| it.map(|it| it.to_string()).unwrap_or_default())
                        .join(" to ")
                }
                Err(problems) => problems.iter().next().unwrap().message().to_owned(),
            };
            assert_eq!(found, expected, "{given:?}");
        }
    }

    #[test]
    fn constructors_equal_their_yaml() {
        use crate::scenario::written_tests::assert_documented;
        use crate::written::Procedure;

        let values = [
            Procedure::upgrade("master1"),
            Procedure::upgrade("master1").to("1.34"),
        ];
        assert_documented(include_str!("upgrade.rs"), &values);
    }
}
