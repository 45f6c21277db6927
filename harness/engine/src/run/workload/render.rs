//! Turns the parts of workloads into objects. This needs no cluster, so a mistake in a chart is
//! found before a machine starts.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use sha2::{Digest, Sha256};
use tokio_util::sync::CancellationToken;

use crate::artifact::Programs;
use crate::model::{
    Chart, ImageName, Manifest, NetworkPlugin, Object, Workload, WorkloadPart, WorkloadSource,
};
use crate::problem::{Error, Problem};
use crate::process::{Command, ProcessError};
use crate::scenario::{Scenario, manifest};

/// The time limit for rendering a part, which may have to be downloaded.
const LIMIT: Duration = Duration::from_secs(180);

/// A part of a workload with its objects.
#[derive(Debug, Clone)]
pub(in crate::run) struct Rendered {
    pub(super) part: WorkloadPart,
    /// Empty for a command.
    pub(super) manifest: Manifest,
    /// The same for parts that install the same.
    identity: String,
}

/// The workloads of a run.
#[derive(Debug, Clone, Default)]
pub(in crate::run) struct Workloads {
    /// The parts of the topology's, which stay on the cluster.
    pub(super) shared: Vec<Rendered>,
    /// The parts of the scenario's, which are removed at its end.
    pub(super) own: Vec<Rendered>,
    /// The folder with the `kubectl` that fits the cluster, if this host has one.
    pub(super) programs: Option<PathBuf>,
}

impl Workloads {
    /// Renders the workloads of a scenario. `kubernetes` is that of a cluster that Quorate builds.
    pub(in crate::run) async fn render(
        scenario: &Scenario,
        kubernetes: Option<&Programs>,
        cancel: &CancellationToken,
    ) -> Result<Self, Error> {
        let renderer = Renderer { kubernetes, cancel };
        let recipe = scenario.topology.recipe();
        let workloads = Self {
            shared: match recipe {
                Some(recipe) => renderer.all(&recipe.workload).await?,
                None => Vec::new(),
            },
            own: renderer.all(&scenario.workload).await?,
            programs: kubernetes.and_then(|programs| programs.folder.clone()),
        };
        // Calico brings kinds of its own.
        if recipe
            .is_some_and(|it| !matches!(it.kubernetes.network_plugin, NetworkPlugin::Calico(_)))
        {
            refuse_undefined_kinds(workloads.shared.iter().chain(&workloads.own))?;
        }
        Ok(workloads)
    }

    /// Identifies what the topology installs. A cluster can be reused only with the same.
    pub(in crate::run) fn fingerprint(&self) -> String {
        let has_command = self.shared.iter().any(Rendered::is_command);
        // A command can read any file, and files may change between two calls of Quorate.
        let call = has_command.then(|| {
            std::env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| std::process::id().to_string())
        });
        format!("{} {call:?}", digest(&self.shared))
    }

    /// The images that the objects name. Operators may use more.
    pub(in crate::run) fn images(&self) -> Vec<ImageName> {
        let parts = self.shared.iter().chain(&self.own);
        let written: BTreeSet<&String> = parts.flat_map(|it| &it.manifest.images).collect();
        written
            .into_iter()
            .filter_map(|it| ImageName::parse(it))
            .collect()
    }

    /// What the workloads add to the settings of a run.
    pub(in crate::run) fn settings(&self) -> impl Iterator<Item = (String, String)> {
        let describe = |parts: &[Rendered]| match parts {
            [only] if only.part.is_shipped() => only.part.name.clone(),
            parts => format!("sha256 {:.16}", digest(parts)),
        };
        [("workload", &self.shared), ("scenario.workload", &self.own)]
            .into_iter()
            .filter(|(_, parts)| !parts.is_empty())
            .map(move |(name, parts)| (name.to_owned(), describe(parts)))
    }
}

impl Rendered {
    fn is_command(&self) -> bool {
        matches!(self.part.source, WorkloadSource::Command { .. })
    }

    /// Whether it can start pods that none of its objects stands for.
    pub(super) fn has_unknown_pods(&self) -> bool {
        self.is_command() || self.manifest.objects.iter().any(Object::is_custom)
    }
}

fn digest(parts: &[Rendered]) -> String {
    let identities: String = parts.iter().map(|it| it.identity.as_str()).collect();
    format!("{:x}", Sha256::digest(identities))
}

/// Fails if an object has a kind that nothing before it can have defined.
fn refuse_undefined_kinds<'a>(parts: impl Iterator<Item = &'a Rendered>) -> Result<(), Problem> {
    let mut defined: Vec<&(String, String)> = Vec::new();
    // An operator can define kinds when it starts.
    let mut has_operator = false;
    for rendered in parts {
        defined.extend(&rendered.manifest.defines);
        let is_undefined = |object: &&Object| {
            let (group, version) = object.group_and_version();
            let may_exist = object.is_custom() && has_operator
                || version.contains("alpha") && !object.is_custom();
            !manifest::is_built_in(object)
                && !may_exist
                && !defined
                    .iter()
                    .any(|it| it.0 == group && it.1 == object.kind)
        };
        // Helm chooses versions by what the cluster has.
        let is_chart = matches!(rendered.part.source, WorkloadSource::Chart(_));
        let mut objects = rendered
            .manifest
            .objects
            .iter()
            .filter(|it| !is_chart || it.is_custom());
        if let Some(object) = objects.find(is_undefined) {
            let what = format!(
                "{} has {object}, but the cluster will have no such kind in {}",
                rendered.part.name, object.api_version
            );
            let fix = "list its CustomResourceDefinition or its operator before it in `workload`, \
                       or correct its `apiVersion`";
            return Err(Problem::new(what, fix));
        }
        if rendered.is_command() {
            return Ok(());
        }
        has_operator |=
            !rendered.part.is_shipped() && rendered.manifest.objects.iter().any(Object::has_pods);
    }
    Ok(())
}

struct Renderer<'a> {
    kubernetes: Option<&'a Programs>,
    cancel: &'a CancellationToken,
}

impl Renderer<'_> {
    async fn all(&self, workload: &Workload) -> Result<Vec<Rendered>, Error> {
        let mut all = Vec::new();
        for part in &workload.parts {
            let rendered = self.one(part).await;
            all.push(rendered.map_err(|error| format!("cannot render {}: {error}", part.name))?);
        }
        Ok(all)
    }

    async fn one(&self, part: &WorkloadPart) -> Result<Rendered, Error> {
        let read = |text: &str| manifest::rendered(text, part.namespace.as_deref());
        let manifest = match &part.source {
            WorkloadSource::Shipped(it) | WorkloadSource::Manifest(it) => it.clone(),
            WorkloadSource::Kustomization(folder) => read(&self.kustomize(folder).await?)?,
            WorkloadSource::Url(url) => read(&self.download(url).await?)?,
            WorkloadSource::Chart(chart) => read(&self.template(chart, part).await?)?,
            WorkloadSource::Command { .. } => Manifest::default(),
        };
        let content = match &part.source {
            // Many charts make up passwords and keys.
            WorkloadSource::Chart(chart) => {
                common_lines(&manifest.text, &self.template(chart, part).await?)
            }
            WorkloadSource::Command { command, .. } => command.clone(),
            _ => manifest.text.clone(),
        };
        Ok(Rendered {
            identity: content + part.namespace.as_deref().unwrap_or_default(),
            part: part.clone(),
            manifest,
        })
    }

    async fn kustomize(&self, folder: &Path) -> Result<String, Error> {
        let programs = self.kubernetes.and_then(|it| it.folder.as_deref());
        self.print(kubectl(programs).arg("kustomize").arg(folder))
            .await
    }

    /// Kustomize downloads manifests, and knows the proxies and certificates of this host.
    async fn download(&self, url: &str) -> Result<String, Error> {
        let folder = tempfile::tempdir()?;
        let kustomization = json!({ "resources": [url] }).to_string();
        std::fs::write(folder.path().join("kustomization.yaml"), kustomization)?;
        self.kustomize(folder.path()).await
    }

    async fn template(&self, chart: &Chart, part: &WorkloadPart) -> Result<String, Error> {
        let version = self
            .kubernetes
            .map(|programs| format!("--kube-version={}", programs.version));
        let template = helm(Path::new("/dev/null"), part)
            .args(["template", "--include-crds"])
            .args(version)
            .args(chart_arguments(chart));
        self.print(template).await
    }

    async fn print(&self, command: Command) -> Result<String, Error> {
        let output = command.deadline(LIMIT).run_async(self.cancel).await;
        Ok(output.map_err(explain)?.stdout)
    }
}

/// The lines that two texts have at the same place. The first text if their lengths differ.
fn common_lines(one: &str, other: &str) -> String {
    if one.lines().count() != other.lines().count() {
        return one.to_owned();
    }
    let pairs = one.split_inclusive('\n').zip(other.split_inclusive('\n'));
    pairs
        .filter(|(one, other)| one == other)
        .map(|(line, _)| line)
        .collect()
}

/// `kubectl` on this host: the one in a folder, or else the user's.
pub(super) fn kubectl(programs: Option<&Path>) -> Command {
    Command::new(programs.unwrap_or(Path::new("")).join("kubectl"))
}

/// The user's `helm`, for the cluster of a kubeconfig.
pub(super) fn helm(kubeconfig: &Path, part: &WorkloadPart) -> Command {
    // These would lead Helm to another cluster.
    let cleared = [
        "HELM_KUBEAPISERVER",
        "HELM_KUBECONTEXT",
        "HELM_KUBETOKEN",
        "HELM_KUBECAFILE",
        "HELM_KUBEASUSER",
        "HELM_KUBETLS_SERVER_NAME",
    ];
    let helm = Command::new("helm")
        .env("KUBECONFIG", kubeconfig)
        .env("HELM_NAMESPACE", part.namespace())
        .env("HELM_DRIVER", "secret");
    cleared.iter().fold(helm, |helm, name| helm.env(name, ""))
}

/// What `helm template` and `helm install` both need to know about a chart.
pub(super) fn chart_arguments(chart: &Chart) -> Vec<String> {
    let values = chart.values.iter();
    let mut arguments: Vec<_> = values
        .map(|it| format!("--values={}", it.display()))
        .collect();
    arguments.extend(chart.repo.iter().map(|repo| format!("--repo={repo}")));
    arguments.extend(chart.version.iter().map(|it| format!("--version={it}")));
    arguments.extend([
        "--".to_owned(),
        chart.release.clone(),
        chart.reference.clone(),
    ]);
    arguments
}

/// Says what to do if a program is missing.
pub(super) fn explain(error: ProcessError) -> Error {
    match &error {
        ProcessError::Start { program, .. } => {
            let fix = format!("install `{program}`, and put it on the PATH");
            Problem::new(error, fix).into()
        }
        _ => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(text: &str) -> Rendered {
        let manifest = manifest::rendered(text, None).unwrap();
        Rendered {
            part: WorkloadPart {
                name: "shop.yaml".to_owned(),
                source: WorkloadSource::Manifest(manifest.clone()),
                namespace: None,
                within: LIMIT,
            },
            manifest,
            identity: String::new(),
        }
    }

    #[test]
    fn a_kind_is_refused_only_if_nothing_can_define_it() {
        let widget = part("{ apiVersion: example.com/v1, kind: Widget, metadata: { name: a } }");
        let old = part(
            "{ apiVersion: policy/v1beta1, kind: PodDisruptionBudget, metadata: { name: a } }",
        );
        let operator = part("{ apiVersion: apps/v1, kind: Deployment, metadata: { name: a } }");
        let definition = part(
            "{ apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: { name: a }, \
               spec: { group: example.com, names: { kind: Widget } } }",
        );
        for (parts, is_refused) in [
            (vec![&widget], true),
            (vec![&widget, &definition], true),
            (vec![&definition, &widget], false),
            (vec![&operator, &widget], false),
            (vec![&operator, &old], true),
        ] {
            let result = refuse_undefined_kinds(parts.into_iter());
            assert_eq!(result.is_err(), is_refused, "{result:?}");
        }
    }

    #[test]
    fn what_a_chart_makes_up_does_not_identify_it() {
        let identity = |replicas: u32, passwords: [&str; 2]| {
            let [one, other] = passwords.map(|it| format!("replicas: {replicas}\nkey: {it}\n"));
            common_lines(&one, &other)
        };
        assert_eq!(identity(1, ["a", "b"]), identity(1, ["c", "d"]));
        assert_ne!(identity(1, ["a", "b"]), identity(2, ["a", "b"]));
        assert_ne!(identity(1, ["a", "a"]), identity(1, ["b", "b"]));
    }
}
