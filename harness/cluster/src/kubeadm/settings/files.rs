//! The files that a kubeadm configuration refers to: those of flags, volumes and patches. Their
//! paths are those on the user's masters, so Quorate looks for them beside the configuration.

use std::path::{Path, PathBuf};

use quorate_model::source::Place;
use quorate_model::text::quoted;
use quorate_model::{BroughtFile, Program, Treatment, WrittenSetting, merge_documents};
use quorate_syntax::{MapEntry, Node, Value, file, list, listed, text, yaml};
use serde_json::{Value as Json, json};

use super::fields::DocumentKind;
use super::rule::Rule;
use super::{Reader, address};

/// The flags whose files Quorate brings, with the kind of each file.
const BROUGHT: [(Program, &str, &str); 4] = [
    (Program::ApiServer, "audit-policy-file", "Policy"),
    (
        Program::ApiServer,
        "encryption-provider-config",
        "EncryptionConfiguration",
    ),
    (
        Program::ApiServer,
        "admission-control-config-file",
        "AdmissionConfiguration",
    ),
    (Program::Scheduler, "config", "KubeSchedulerConfiguration"),
];

/// The folder that kubeadm mounts into the API server by itself.
const PKI: &str = "/etc/kubernetes/pki";

/// What kubeadm can patch. The name of a patch starts with one of these.
const TARGETS: [&str; 6] = [
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubeletconfiguration",
    "corednsdeployment",
];

/// The most fields of a file, and the longest path of one, that an error can point at.
const MOST_FIELDS: usize = 2000;
const LONGEST_PATH: usize = 200;

const NO_CONTACT: &str = "remove it: a test cluster must not contact your servers";

/// Whether Quorate brings the file that a flag names.
pub(super) fn is_brought(program: Program, flag: &str) -> bool {
    BROUGHT.iter().any(|it| (it.0, it.1) == (program, flag))
}

impl Reader<'_> {
    /// Reads the file that a flag of a component names, and returns the rule for the flag.
    pub(super) fn bring(
        &mut self,
        flag: &str,
        value: &str,
        place: &Place,
        component: &Node,
    ) -> Rule {
        let Some(path) = host_path(Path::new(value), component) else {
            let problem = format!("no volume contains the file {}", quoted(value));
            let fix = format!(
                "add `{{ name: {flag}, hostPath: {value}, mountPath: {value} }}` to `extraVolumes`"
            );
            self.refuse(place, problem, fix);
            return Rule::Take;
        };
        if let Some(local) = beside(place, &path).find(|local| local.is_file()) {
            self.read_brought(flag, &local, &path, place);
            return Rule::Take;
        }
        let fix = format!(
            "copy {} from a master into the folder of this file, or remove the flag",
            path.display()
        );
        // The other files change what the cluster does. This one only changes what it logs.
        if flag == "audit-policy-file" {
            let problem = "the audit policy is not here, so the cluster writes no audit log";
            self.problems.warning(place, problem).fix(fix);
            return Rule::LeaveOut("its file is not here");
        }
        self.refuse(
            place,
            format!("`{flag}` needs a file that is not here"),
            fix,
        );
        Rule::Take
    }

    /// Reads a file that is at `local` on this host, and at `path` on the masters.
    fn read_brought(&mut self, flag: &str, local: &Path, path: &Path, place: &Place) {
        let Some(mut source) = file::read_named(local, place, "file", self.problems) else {
            return;
        };
        if flag.starts_with("encryption") || source.text.contains("EncryptionConfig") {
            source = source.into_secret();
        }
        let Some(document) = yaml::parse(&source, self.problems) else {
            return;
        };
        self.check_brought(flag, &document);
        let path = path.display().to_string();
        let setting = format!("the whole file, as {path}");
        self.note(&source.line(0), &setting, Treatment::Taken);
        let known = BROUGHT.iter().find(|it| it.1 == flag);
        let program = known.map_or(Program::Kubeadm, |it| it.0);
        self.found.kubeadm.files.push(BroughtFile {
            path,
            content: source.text.clone(),
            flag: known.map(|it| (it.0, it.1)),
            fields: fields_of(program, &[document]),
        });
    }

    /// Refuses a file of the wrong kind, and what the cluster could not start with.
    fn check_brought(&mut self, flag: &str, document: &Node) {
        let kind = BROUGHT.iter().find(|it| it.1 == flag).map_or("", |it| it.2);
        if document.get("kind").and_then(Node::scalar) != Some(kind) {
            let problem = format!("`{flag}` needs a file with `kind: {kind}`");
            self.refuse(
                &document.place,
                problem,
                "check whether this is the right file",
            );
        }
        let connection = document.get("clientConnection");
        if flag == "config" && connection.and_then(|it| it.get("kubeconfig")).is_none() {
            let problem = "with this file, the scheduler would not find the API server";
            let fix = "add `clientConnection: { kubeconfig: /etc/kubernetes/scheduler.conf }`";
            self.refuse(&document.place, problem, fix);
        }
        for MapEntry { key, place, value } in entries_in(document) {
            let text = value.scalar().unwrap_or_default();
            let (problem, fix) = match key.as_str() {
                "kms" => (
                    "the machines have no KMS plugin",
                    "use the provider `aescbc` with a key for tests instead",
                ),
                "extenders" => ("an extender is a server outside the cluster", NO_CONTACT),
                "kubeConfigFile" => ("this names a webhook or its credentials", NO_CONTACT),
                "path" if !text.is_empty() => (
                    "Quorate does not bring the files of admission plugins",
                    "put the content of that file here, under `configuration`",
                ),
                "kubeconfig" if text != "/etc/kubernetes/scheduler.conf" => (
                    "the machines do not have this kubeconfig",
                    "write `/etc/kubernetes/scheduler.conf`",
                ),
                "secret" if !is_key(text) => (
                    "this is not a key of 16, 24 or 32 bytes in base64",
                    "make one for tests: `head -c 32 /dev/urandom | base64`",
                ),
                "configuration" if forbids_quorate(value) => (
                    "this would forbid the pods of Kubernetes or those of Quorate",
                    "add `kube-system` and `default` to `exemptions.namespaces`",
                ),
                _ => continue,
            };
            self.refuse(place, problem, fix);
        }
    }

    /// Takes the volumes that are folders, or that contain a file which Quorate brings.
    pub(super) fn volumes(&mut self, path: &str, node: &Node) -> Option<Json> {
        let mut taken = Vec::new();
        for volume in list(node, self.problems)? {
            let field = |name| volume.get(name).and_then(Node::scalar);
            let [Some(name), Some(host), Some(mount)] =
                ["name", "hostPath", "mountPath"].map(field)
            else {
                let fix = "give it a `name`, a `hostPath` and a `mountPath`";
                self.refuse(&volume.place, "this volume is incomplete", fix);
                continue;
            };
            let files = &self.found.kubeadm.files;
            let is_file = files
                .iter()
                .any(|file| Path::new(&file.path) == Path::new(host));
            let has_file = files.iter().any(|it| Path::new(&it.path).starts_with(host));
            let is_folder = match field("pathType").filter(|it| !it.is_empty()) {
                Some(path_type) => path_type.starts_with("Directory"),
                None => {
                    Path::new(host).extension().is_none()
                        && ![host, mount].contains(&"/etc/localtime")
                }
            };
            let treatment = if Path::new(mount) == Path::new(PKI) {
                Treatment::replaced("the certificates of the new cluster")
            } else if has_file || is_folder {
                taken.push(json!({
                    "name": name,
                    "hostPath": host,
                    "mountPath": mount,
                    "readOnly": field("readOnly") == Some("true"),
                    "pathType": if is_file { "File" } else { "DirectoryOrCreate" },
                }));
                Treatment::Taken
            } else {
                Treatment::left_out("the machines do not have this file")
            };
            self.note(&volume.place, &format!("{path}.{name}: {host}"), treatment);
        }
        (!taken.is_empty()).then(|| taken.into())
    }

    /// Reads the folder that `patches` names.
    pub(super) fn patches(&mut self, node: &Node) -> Option<()> {
        let directory = node.get("directory").unwrap_or(node);
        let written = text(directory, self.problems)?;
        let place = &directory.place;
        let folder = beside(place, Path::new(written)).find_map(|it| it.read_dir().ok());
        let Some(folder) = folder else {
            let fix = format!(
                "copy the folder {written} from a master into the folder of this file, or remove `patches`"
            );
            self.refuse(place, "the folder of the patches is not here", fix);
            return None;
        };
        self.note(
            place,
            &format!("patches.directory: {written}"),
            Treatment::Taken,
        );
        let mut paths: Vec<PathBuf> = folder.flatten().map(|entry| entry.path()).collect();
        paths.sort();
        for path in paths {
            // The documents for `init` and `join` usually name the same folder.
            let shown = path.components().collect::<PathBuf>().display().to_string();
            if self.found.adaptations.iter().all(|it| it.file != shown) {
                self.patch(&path, place);
            }
        }
        Some(())
    }

    fn patch(&mut self, path: &Path, by: &Place) -> Option<()> {
        let name = path.file_name()?.to_string_lossy().into_owned();
        let is_patch = TARGETS.iter().any(|target| name.starts_with(target))
            && path
                .extension()
                .is_some_and(|it| it == "yaml" || it == "json");
        if !is_patch {
            let why = format!(
                "kubeadm only reads YAML and JSON files for {}",
                listed(TARGETS)
            );
            self.note(by, &format!("patch {name}"), Treatment::left_out(why));
            return None;
        }
        let source = file::read_named(path, by, "patch", self.problems)?;
        let documents = yaml::documents(&source, self.problems)?;
        if name.starts_with("kubeletconfiguration") {
            documents.iter().for_each(|it| self.kubelet_patch(it));
            return Some(());
        }
        if self.found.kubeadm.patches.iter().any(|it| it.path == name) {
            let problem = format!("two folders have a patch {name}, but all masters get the same");
            self.refuse(by, problem, "name the same folder in all documents");
        }
        documents.iter().for_each(|it| self.check_patch(it));
        let place = source.line(0);
        self.note(&place, "the whole patch", Treatment::Taken);
        self.remember(Program::Kubeadm, format!("patch {name}"), &place);
        self.found.kubeadm.patches.push(BroughtFile {
            path: name,
            content: source.text.clone(),
            flag: None,
            fields: fields_of(Program::Kubeadm, &documents),
        });
        Some(())
    }

    /// A patch for kubelet follows the same rules as its configuration, and becomes a part of it.
    fn kubelet_patch(&mut self, document: &Node) {
        if document.entries().is_none() {
            let fix = "write the fields that it sets into a KubeletConfiguration";
            return self.refuse(
                &document.place,
                "a JSON patch cannot change kubelet here",
                fix,
            );
        }
        let taken = self.fields(DocumentKind::Kubelet, document);
        merge_documents(&mut self.kubelet_patches, &taken);
    }

    /// Refuses what would get past the rules for flags, volumes, images and addresses.
    fn check_patch(&mut self, node: &Node) {
        match &node.value {
            Value::Null => {}
            Value::List(items) => items.iter().for_each(|item| self.check_patch(item)),
            Value::Map(entries) => {
                for entry in entries {
                    self.check_patched_field(&entry.key, &entry.place);
                    if entry.key == "name" {
                        self.check_patched_name(&entry.value);
                    }
                    if entry.key == "requests" {
                        self.check_requests(&entry.value);
                    }
                    self.check_patch(&entry.value);
                }
            }
            Value::Scalar(text) if text.starts_with("--") => {
                let fix = "move it to `extraArgs`, where Quorate can check it";
                self.refuse(&node.place, "this patch sets a flag", fix);
            }
            Value::Scalar(text) if text.starts_with("/spec/") => {
                self.check_patched_field(text.rsplit('/').next().unwrap_or_default(), &node.place);
            }
            Value::Scalar(text) => {
                if let Some(host) = address::of_another_machine(text) {
                    let problem = format!("this patch names another machine: {host}");
                    self.refuse(&node.place, problem, NO_CONTACT);
                }
            }
        }
    }

    /// kubelet does not start a pod that asks for more than its machine has.
    fn check_requests(&mut self, requests: &Node) {
        for MapEntry { key, place, value } in requests.entries().unwrap_or_default() {
            if self
                .surroundings
                .lacks(key, value.scalar().unwrap_or_default())
            {
                let problem = format!("this patch requests more `{key}` than any machine has");
                self.refuse(place, problem, "request less, or give the masters more");
            }
        }
    }

    /// Refuses variables that would send requests elsewhere, or change etcd's flags.
    fn check_patched_name(&mut self, node: &Node) {
        let name = node.scalar().unwrap_or_default();
        if name.to_lowercase().ends_with("_proxy") {
            self.refuse(&node.place, "this patch sets a proxy", NO_CONTACT);
        } else if name.starts_with("ETCD_") {
            let fix = "write it as a flag in `etcd.local.extraArgs`, where Quorate can check it";
            self.refuse(&node.place, "this patch configures etcd", fix);
        }
    }

    fn check_patched_field(&mut self, field: &str, place: &Place) {
        let fix = match field {
            "image" | "imagePullPolicy" => "remove it: Quorate builds the images itself",
            "hostPath" => "move the volume to `extraVolumes`, where Quorate can check it",
            "host" => "remove it: kubeadm writes the address of each machine there",
            _ => return,
        };
        self.refuse(place, format!("a patch cannot set `{field}`"), fix);
    }
}

/// The path on the master of a file in the container of a component.
fn host_path(path: &Path, component: &Node) -> Option<PathBuf> {
    let volumes = component.get("extraVolumes").and_then(Node::items);
    let mounted = volumes.into_iter().flatten().filter_map(|volume| {
        let rest = path.strip_prefix(volume.get("mountPath")?.scalar()?).ok()?;
        Some((rest, Path::new(volume.get("hostPath")?.scalar()?)))
    });
    let innermost = mounted.min_by_key(|(rest, _)| rest.iter().count());
    innermost
        .map(|(rest, host)| host.iter().chain(rest).collect())
        .or_else(|| path.starts_with(PKI).then(|| path.to_owned()))
}

/// Where a file of a master may be on this host: for `/etc/a/b`, at `etc/a/b`, `a/b` and `b`.
fn beside(place: &Place, path: &Path) -> impl Iterator<Item = PathBuf> {
    // Without `..`, so that a stranger's file cannot list other folders of this host.
    let parts: Vec<_> = path.iter().filter(|it| *it != "/" && *it != "..").collect();
    let folder = place.source.folder();
    (0..parts.len()).map(move |from| folder.join(parts[from..].iter().collect::<PathBuf>()))
}

/// The entries of all mappings in a value.
fn entries_in(node: &Node) -> Vec<&MapEntry> {
    let own = node.entries().unwrap_or_default();
    let inner = own.iter().map(|entry| &entry.value);
    let inner = inner.chain(node.items().unwrap_or_default());
    own.iter().chain(inner.flat_map(entries_in)).collect()
}

/// The documents of a file and their fields, for the errors of the program that reads it.
fn fields_of(program: Program, documents: &[Node]) -> Vec<WrittenSetting> {
    let mut fields = Vec::new();
    let mut open: Vec<_> = documents
        .iter()
        .rev()
        .map(|it| (String::new(), it))
        .collect();
    while let Some((path, node)) = open.pop().filter(|_| fields.len() < MOST_FIELDS) {
        let value = node.scalar().filter(|_| !node.place.source.is_secret);
        fields.push(WrittenSetting {
            program,
            words: format!(
                "{} {:.100}",
                path.trim_start_matches('.'),
                value.unwrap_or_default()
            ),
            place: node.place.clone(),
        });
        let entries = node.entries().unwrap_or_default().iter();
        let entries = entries.map(|it| (format!("{path}.{:.100}", it.key), &it.value));
        let items = node.items().unwrap_or_default().iter().enumerate();
        let items = items.map(|(index, item)| (format!("{path}[{index}]"), item));
        open.extend(
            entries
                .chain(items)
                .rev()
                .filter(|it| it.0.len() <= LONGEST_PATH),
        );
    }
    fields
}

fn is_key(text: &str) -> bool {
    use base64::Engine;
    let key = base64::engine::general_purpose::STANDARD.decode(text);
    key.is_ok_and(|key| matches!(key.len(), 16 | 24 | 32))
}

/// Whether a configuration of pod security forbids kube-proxy or the default workload.
fn forbids_quorate(configuration: &Node) -> bool {
    let field = |section, name| configuration.get(section)?.get(name);
    let exempt = field("exemptions", "namespaces").and_then(Node::items);
    let is_exempt = |name| {
        exempt
            .into_iter()
            .flatten()
            .any(|it| it.scalar() == Some(name))
    };
    match field("defaults", "enforce").and_then(Node::scalar) {
        Some("baseline") => !is_exempt("kube-system"),
        Some("restricted") => !is_exempt("kube-system") || !is_exempt("default"),
        _ => false,
    }
}
