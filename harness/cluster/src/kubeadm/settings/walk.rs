//! Goes through a document, applies the rule of each setting, and returns what is taken.

use std::net::Ipv4Addr;

use ipnet::{IpNet, Ipv4Net};
use quorate_model::source::Place;
use quorate_model::text::quoted;
use quorate_model::{Program, Treatment, merge_documents};
use quorate_syntax::{MapEntry, Node, Value, did_you_mean, list};
use serde_json::{Map, Value as Json, json};

use super::fields::DocumentKind;
use super::rule::{Rule, Section};
use super::{Reader, address, fields, files, flags};
use crate::network::overlap;

/// Docker's own network, and the one in which Quorate looks for a free network.
const HOST_NETWORKS: [Ipv4Net; 2] = [
    Ipv4Net::new_assert(Ipv4Addr::new(172, 17, 0, 0), 16),
    Ipv4Net::new_assert(Ipv4Addr::new(172, 27, 0, 0), 16),
];

/// A field or a flag.
struct Setting<'a> {
    /// The program that reads it.
    program: Program,
    /// Its path in the document.
    path: &'a str,
    place: &'a Place,
    value: Json,
}

impl Setting<'_> {
    /// Its path, and its value unless that may be a secret.
    fn shown(&self) -> String {
        let path = self.path.to_lowercase();
        let words = ["token", "key", "secret", "password", "header", "extraenvs"];
        let is_secret = words.iter().any(|word| path.contains(word));
        match text_of(&self.value) {
            Some(text) if !is_secret && !text.contains(['@', '?', '\n']) => {
                format!("{}: {text}", self.path)
            }
            _ => self.path.to_owned(),
        }
    }
}

impl Reader<'_> {
    /// What is taken of a document.
    pub(super) fn fields(&mut self, kind: DocumentKind, document: &Node) -> Json {
        self.mapping(kind, "", document).unwrap_or_default()
    }

    fn mapping(&mut self, kind: DocumentKind, prefix: &str, node: &Node) -> Option<Json> {
        let Some(entries) = node.entries() else {
            node.expected("a mapping", self.problems)
                .fix("write its fields below it, and indent them");
            return None;
        };
        let mut entries: Vec<&MapEntry> = entries.iter().collect();
        // Whether a volume is needed depends on the flags.
        entries.sort_by_key(|entry| entry.key == "extraVolumes");
        let mut taken = Map::new();
        for entry in entries {
            let path = format!("{prefix}{}", entry.key);
            if !matches!(path.as_str(), "apiVersion" | "kind") && !is_empty(&entry.value) {
                let value = self.field(kind, &path, entry, node);
                taken.extend(value.map(|value| (entry.key.clone(), value)));
            }
        }
        (!taken.is_empty()).then(|| taken.into())
    }

    fn field(
        &mut self,
        kind: DocumentKind,
        path: &str,
        entry: &MapEntry,
        parent: &Node,
    ) -> Option<Json> {
        let node = &entry.value;
        let setting = Setting {
            program: kind.program(),
            path,
            place: &entry.place,
            value: json_of(node),
        };
        let rule = match kind.section(path) {
            Some(Section::Fields) => return self.mapping(kind, &format!("{path}."), node),
            Some(Section::Flags(program)) => return self.flags(program, path, node, parent),
            Some(Section::Volumes) => return self.volumes(path, node),
            Some(Section::Variables) => return self.variables(path, node),
            Some(Section::Patches) => return self.patches(node).and(None),
            Some(Section::SkippedPhases) => return self.skipped_phases(node).and(None),
            Some(Section::PodSubnet) => return self.pod_subnet(setting, node).and(None),
            Some(Section::ServiceSubnet) => self.subnet(node)?.1,
            Some(Section::KubernetesVersion) => {
                let treatment = self.kubernetes_version(node);
                self.note(setting.place, &setting.shown(), treatment);
                return None;
            }
            Some(Section::EtcdVersion) => {
                let treatment = self.etcd_version(node);
                self.note(setting.place, &setting.shown(), treatment);
                return None;
            }
            None => kind.rule(path, node.scalar().unwrap_or_default(), self.surroundings),
        };
        match rule {
            Rule::Take if node.entries().is_some() => {
                self.remember(setting.program, entry.key.clone(), &entry.place);
                self.mapping(kind, &format!("{path}."), node)
            }
            Rule::Unknown if kind == DocumentKind::Unnamed => {
                let problem = format!("a ClusterConfiguration has no field {}", quoted(path));
                let fix = "correct it, or say what this is, such as `kind: KubeletConfiguration`";
                self.refuse(&entry.place, problem, fix);
                None
            }
            rule => self.apply(rule, setting),
        }
    }

    /// Follows a rule, and returns the value for the cluster.
    fn apply(&mut self, rule: Rule, setting: Setting<'_>) -> Option<Json> {
        if rule == Rule::Take
            && let Some(host) = address::of_another_machine(&setting.value.to_string())
        {
            let problem = format!("{} names another machine: {host}", quoted(setting.path));
            let fix = "remove this setting: a test cluster must not contact your machines";
            self.refuse(setting.place, problem, fix);
            return None;
        }
        let mut shown = setting.shown();
        let (treatment, value) = match rule {
            Rule::Take | Rule::TakeName => (Treatment::Taken, Some(setting.value)),
            Rule::TakeUnlessContainer => {
                let by =
                    "Quorate's value in containers, which share the host; virtual machines take it";
                (Treatment::replaced(by), Some(setting.value))
            }
            Rule::Change(value) => (Treatment::replaced(&value), Some(value.into())),
            Rule::Replace(by) => (Treatment::replaced(by), None),
            Rule::LeaveOut(because) => (Treatment::left_out(because), None),
            Rule::Unknown => {
                setting.path.clone_into(&mut shown);
                let problem = format!("kubeadm ignores the unknown field {}", quoted(&shown));
                let fix = "check its spelling and its indentation, or remove it";
                self.problems.warning(setting.place, problem).fix(fix);
                (Treatment::left_out("kubeadm does not know it"), None)
            }
        };
        self.note(setting.place, &shown, treatment);
        if value.is_some() {
            self.remember(setting.program, shown, setting.place);
        }
        value
    }

    /// Reads flags: a mapping as in v1beta3, or a list as in v1beta4.
    fn flags(&mut self, program: Program, path: &str, node: &Node, parent: &Node) -> Option<Json> {
        let mut taken = Vec::new();
        for (name, place, value) in self.named_values(node) {
            // The programs read it like that, so it must not get past the rules.
            let name = &name.replace('_', "-");
            let Some(value) = value.map_or(Some(""), scalar_or_empty) else {
                let fix = "write one value, with commas between its parts";
                self.refuse(place, "the value of a flag must be text", fix);
                continue;
            };
            let rule = if files::is_brought(program, name) {
                self.bring(name, value, place, parent)
            } else {
                flags::rule(program, name, value, self.surroundings)
            };
            if name.starts_with('-') || name.contains('=') {
                let fix = "write only its name, without dashes in front and without its value";
                self.refuse(
                    place,
                    format!("{} is not the name of a flag", quoted(name)),
                    fix,
                );
            } else if rule == Rule::Unknown {
                let fix = did_you_mean(name, flags::ETCD_TUNING).unwrap_or("remove it".to_owned());
                let problem = format!("Quorate does not know the flag {} of etcd", quoted(name));
                self.refuse(place, problem, fix);
            } else if program == Program::Etcd
                && let Some(expected) = flags::expected_by_etcd(name, value)
            {
                let problem = format!("etcd does not start with {} for `{name}`", quoted(value));
                self.refuse(place, problem, format!("etcd takes {expected}"));
            } else {
                let setting = Setting {
                    program,
                    path: &format!("{path}.{name}"),
                    place,
                    value: value.into(),
                };
                let value = self.apply(rule, setting);
                taken.extend(value.map(|value| json!({ "name": name, "value": value })));
            }
        }
        (!taken.is_empty()).then(|| taken.into())
    }

    /// The entries of a mapping, or the items of a list that each have `name` and `value`.
    fn named_values<'n>(&mut self, node: &'n Node) -> Vec<(&'n str, &'n Place, Option<&'n Node>)> {
        if let Some(entries) = node.entries() {
            let named = |it: &'n MapEntry| (it.key.as_str(), &it.place, Some(&it.value));
            return entries.iter().map(named).collect();
        }
        let mut all = Vec::new();
        for item in list(node, self.problems).unwrap_or_default() {
            match item.get("name").and_then(Node::scalar) {
                Some(name) => all.push((name, &item.place, item.get("value"))),
                None => {
                    let fix = "write it as `{ name: NAME, value: VALUE }`";
                    self.refuse(&item.place, "this item has no `name`", fix);
                }
            }
        }
        all
    }

    fn variables(&mut self, path: &str, node: &Node) -> Option<Json> {
        let mut taken = Vec::new();
        for (name, place, value) in self.named_values(node) {
            let value = value.and_then(scalar_or_empty);
            let rule = match value {
                None => Rule::LeaveOut("it has no `value`"),
                Some(_) if name.to_lowercase().ends_with("_proxy") => super::rule::OUTSIDE,
                Some(_) if name.starts_with("ETCD_") => {
                    Rule::LeaveOut("Quorate reads the settings of etcd from `extraArgs`")
                }
                Some(_) => Rule::Take,
            };
            let setting = Setting {
                program: Program::Kubeadm,
                path: &format!("{path}.{name}"),
                place,
                value: value.into(),
            };
            let value = self.apply(rule, setting);
            taken.extend(value.map(|value| json!({ "name": name, "value": value })));
        }
        (!taken.is_empty()).then(|| taken.into())
    }

    /// Of all phases, only kube-proxy can be skipped. That is the same as `proxy.disabled`.
    fn skipped_phases(&mut self, node: &Node) -> Option<()> {
        for phase in list(node, self.problems)? {
            let rule = match phase.scalar() {
                Some("addon/kube-proxy" | "addon") => fields::without_proxy(self.surroundings),
                _ => Rule::LeaveOut("Quorate needs this phase"),
            };
            let rule = match rule {
                Rule::Take if phase.scalar() == Some("addon") => {
                    Rule::Change("addon/kube-proxy".to_owned())
                }
                rule => rule,
            };
            let setting = Setting {
                program: Program::Kubeadm,
                path: "skipPhases",
                place: &phase.place,
                value: json_of(phase),
            };
            if self.apply(rule, setting).is_some() {
                let disabled = json!({ "proxy": { "disabled": true } });
                merge_documents(&mut self.found.kubeadm.cluster, &disabled);
            }
        }
        Some(())
    }

    fn pod_subnet(&mut self, setting: Setting<'_>, node: &Node) -> Option<()> {
        let (subnet, mut rule) = self.subnet(node)?;
        let room = 24_u8.checked_sub(subnet.prefix_len());
        if self.surroundings.has_pod_subnet {
            rule = Rule::Replace("`pod-subnet` of the topology");
        } else if room.is_none_or(|bits| 1 << bits < self.surroundings.nodes.len()) {
            rule = Rule::Replace("the default, because each node needs a /24");
        }
        self.apply(rule, setting)?;
        self.found.pod_subnet = Some(subnet);
        Some(())
    }

    /// The IPv4 network among those of a setting, and the rule for it.
    fn subnet(&mut self, node: &Node) -> Option<(Ipv4Net, Rule)> {
        let fix = "write an address and a prefix length, such as `10.244.0.0/16`";
        let subnet = node.parse("an IPv4 network", fix, self.problems, |text| {
            text.split(',').find_map(|part| match part.trim().parse() {
                Ok(IpNet::V4(subnet)) => Some(subnet.trunc()),
                _ => None,
            })
        })?;
        let mut taken = HOST_NETWORKS.iter().chain([&self.surroundings.network]);
        let rule = if taken.any(|other| overlap(subnet, *other)) {
            Rule::Replace("the default, because the machines use this network")
        } else {
            Rule::Change(subnet.to_string()).unless(node.scalar() == Some(&subnet.to_string()))
        };
        Some((subnet, rule))
    }
}

/// Whether a value says nothing, so that the default holds.
fn is_empty(node: &Node) -> bool {
    match &node.value {
        Value::Null => true,
        Value::Scalar(text) => text.is_empty(),
        Value::List(items) => items.is_empty(),
        Value::Map(entries) => entries.is_empty(),
    }
}

fn scalar_or_empty(node: &Node) -> Option<&str> {
    node.scalar().or(is_empty(node).then_some(""))
}

/// A value with the types that kubeadm gives it, which reads YAML 1.1.
fn json_of(node: &Node) -> Json {
    match &node.value {
        Value::Null => Json::Null,
        Value::List(items) => items.iter().map(json_of).collect(),
        Value::Map(entries) => {
            let entries = entries.iter();
            entries.map(|it| (&it.key, json_of(&it.value))).collect()
        }
        // It has quotes, or is a block.
        Value::Scalar(text) if node.place.text() != text => text.as_str().into(),
        Value::Scalar(text) => match text.to_lowercase().as_str() {
            "true" | "yes" | "on" => true.into(),
            "false" | "no" | "off" => false.into(),
            _ => text
                .parse()
                .map_or_else(|_| text.as_str().into(), Json::Number),
        },
    }
}

/// A scalar or a list of scalars as text.
fn text_of(value: &Json) -> Option<String> {
    match value {
        Json::Null | Json::Object(_) => None,
        Json::String(text) => Some(text.clone()),
        Json::Bool(_) | Json::Number(_) => Some(value.to_string()),
        Json::Array(items) => {
            let items: Option<Vec<String>> = items.iter().map(text_of).collect();
            Some(items?.join(", "))
        }
    }
}
