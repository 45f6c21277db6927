//! How faults are written in a scenario: what their modules have in common.

use quorate_model::source::Place;
use quorate_model::{
    ChoiceArgument, ChoiceRule, Except, FaultAction, MachineName, Role, Selector, Service, Target,
};
use quorate_remote::capability::Capability;
use quorate_syntax::diagnostic::listed;
use quorate_syntax::table::{Field, Fields, Table};
use quorate_syntax::yaml::Node;
use quorate_syntax::{Problems, Scope, selector, target, text};
use serde_json::{Value as Json, json};

use super::definition::FaultSpec;

/// The step of a fault: its key, and how the value of that key is read.
pub struct Key {
    pub field: Field,
    /// What a mapping of parameters is, in messages.
    pub(super) what: &'static str,
    pub(super) fields: &'static [Field],
    pub(super) value: Shape,
    pub(super) spec: SpecFn,
}

/// The value of a step's key.
pub(super) enum Shape {
    /// Machines: `kill: master2`.
    Machines(FaultAction),
    /// A mapping with `on` and parameters: `slow-disk: { on: master2, rate: 1MiB }`. The fault's
    /// own module reads these.
    Mapping(Decode),
    /// Such a mapping, or only the value of this key: `drain: worker1`.
    Short(&'static str, Decode),
}

/// What Quorate knows about a verb, if it is the verb of this step.
pub(super) type SpecFn = fn(&FaultAction) -> Option<FaultSpec>;

/// Reads the parameters of a fault.
pub(super) type Decode = fn(&FaultYaml<'_>, &mut Problems) -> Option<FaultAction>;

/// A mapping whose machines were read.
pub(super) struct FaultYaml<'a> {
    pub(super) node: &'a Node,
    pub(super) fields: Fields<'a>,
    pub(super) on: Option<Target>,
    pub(super) scope: &'a Scope,
}

impl Key {
    /// A step without parameters.
    pub(super) const fn machines(
        example: &'static str,
        doc: &'static str,
        verb: FaultAction,
        spec: SpecFn,
    ) -> Self {
        Self {
            field: Field::required(example, doc, target::schema),
            what: "",
            fields: &[],
            value: Shape::Machines(verb),
            spec,
        }
    }

    /// Its word in a scenario.
    pub fn name(&self) -> &'static str {
        self.field.name
    }

    /// The table of the step, with this key alone.
    pub fn table(&'static self) -> Table {
        Table {
            what: "a step",
            fields: std::slice::from_ref(&self.field),
        }
    }

    /// The JSON Schema of its parameters.
    pub(super) fn schema(&self) -> Json {
        self.parameters().schema()
    }

    /// The same if machines alone are enough.
    pub(super) fn short_schema(&self) -> Json {
        json!({ "anyOf": [target::schema(), self.schema()] })
    }

    fn parameters(&self) -> Table {
        Table {
            what: self.what,
            fields: self.fields,
        }
    }

    /// Reads the value of the key.
    pub(super) fn decode(
        &self,
        node: &Node,
        scope: &Scope,
        problems: &mut Problems,
    ) -> Option<(FaultAction, Target)> {
        let node = match self.value {
            Shape::Short(key, _) => &node.or_value_of(key),
            _ => node,
        };
        let (verb, on, place) = match &self.value {
            Shape::Machines(verb) => (
                Some(verb.clone()),
                target::decode(node, scope, problems),
                &node.place,
            ),
            Shape::Mapping(decode) | Shape::Short(_, decode) => {
                let fields = self.parameters().open(node, problems)?;
                let on = fields.read("on", problems, |n, p| target::decode(n, scope, p));
                let given = FaultYaml {
                    node,
                    fields,
                    on,
                    scope,
                };
                (
                    decode(&given, problems),
                    given.on.clone(),
                    given.place("on"),
                )
            }
        };
        let verb = verb?;
        let spec = (self.spec)(&verb).expect("a key knows the verbs that it reads");
        let on = on.or_else(|| spec.pods.map(nodes_of))?;
        if matches!(
            spec.requires,
            Some(Capability::Power | Capability::Restart | Capability::Pause)
        ) {
            reject_stacked_etcd(self.name(), node, scope, problems)?;
        }
        let service = spec.acts_on;
        service
            .is_none_or(|service| runs(service, &on, scope, place, problems))
            .then_some((verb, on))
    }
}

impl<'a> FaultYaml<'a> {
    /// The place of a parameter, or else of all parameters.
    fn place(&self, name: &'static str) -> &'a Place {
        &self.fields.get(name).unwrap_or(self.node).place
    }

    /// Reads the parameter `pods`.
    pub(super) fn pods(&self, problems: &mut Problems) -> Option<Selector> {
        self.fields.read("pods", problems, |node, problems| {
            selector::parse(text(node, problems)?, &node.place, problems)
        })
    }

    /// Reports a problem with a parameter unless its value is good.
    pub(super) fn check(
        &self,
        name: &'static str,
        is_good: bool,
        problem: impl Into<String>,
        fix: &str,
        problems: &mut Problems,
    ) -> Option<()> {
        if !is_good {
            problems.error(self.place(name), problem).fix(fix);
        }
        is_good.then_some(())
    }
}

/// Rejects a power step on the group `etcd` if that means the masters. `stop: etcd` reads like
/// stopping a service, but would power off the whole control plane.
fn reject_stacked_etcd(
    step: &str,
    value: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<()> {
    let on = value.get("on").unwrap_or(value);
    let group = on.scalar().and_then(|target| target.split(' ').next());
    if group != Some("etcd") || !scope.knows_roles() || scope.roles().etcd != Role::Master {
        return Some(());
    }
    let for_etcd = match step {
        "start" => "to start etcd after `stop-service`, write `restore: chosen`",
        _ => {
            "to stop one etcd member, write `stop-service: { service: etcd, on: not-etcd-leader }`"
        }
    };
    let problem =
        format!("`{step}` acts on whole machines, and etcd runs on the masters of this cluster");
    problems.error(&on.place, problem).fix(format!(
        "{for_etcd}; for the machines, write `{step}: masters`"
    ));
    None
}

/// The target of a fault in these pods that does not say `on`.
pub(super) fn nodes_of(pods: Selector) -> Target {
    Target::NewChoice {
        part: ChoiceRule::NodeOf,
        of: Some(ChoiceArgument::PodsOfFault(pods)),
        name: None,
    }
}

/// The key that names the machines.
pub(super) const ON: Field = Field::required("on: master2", "Machines to act on", target::schema);

/// Whether all of the machines run a service.
fn runs(
    service: Service,
    on: &Target,
    scope: &Scope,
    place: &Place,
    problems: &mut Problems,
) -> bool {
    let roles = service.roles(scope.roles());
    let (wrong, fix) = match on {
        Target::Machines(machines)
        | Target::Except(Except { machines, .. })
        | Target::NewChoice {
            of: Some(ChoiceArgument::Rest(Except { machines, .. })),
            ..
        } => {
            let runs = |machine: &&MachineName| {
                scope.role(machine).is_none_or(|role| roles.contains(&role))
            };
            let able = scope.machines.keys().filter(runs).map(MachineName::as_str);
            let wrong = machines
                .iter()
                .filter(|machine| !runs(machine))
                .map(MachineName::as_str);
            (listed(wrong), format!("it runs on {}", listed(able)))
        }
        Target::NewChoice { part, .. } => {
            let among = part.roles(scope.roles());
            let wrong = if among.iter().any(|role| roles.contains(role)) {
                String::new()
            } else {
                part.among(scope.roles())
            };
            (
                wrong,
                format!(
                    "choose among the {}",
                    listed(roles.iter().map(|role| role.plural()))
                ),
            )
        }
        // The plan knows which machines an earlier step chose from.
        Target::Chosen(_) => return true,
    };
    if !wrong.is_empty() {
        problems
            .error(place, format!("{service} does not run on {wrong}"))
            .fix(fix);
    }
    wrong.is_empty()
}
