//! The `except` key, which excludes clients, containers or periods from a threshold.

use std::time::Duration;
use std::{fmt, slice};

use quorate_model::history::{History, Periods};
use quorate_model::named::named;
use quorate_model::text::format_duration;
use quorate_model::{Cluster, MachineName, Moment, StepTarget};
use quorate_syntax::table::{Field, Keywords, Table, at_most, list};
use quorate_syntax::{Node, Problems, Scope, duration, name, target};
use serde_json::{Value as Json, json};

use crate::constructors;

/// The key's name. It is written next to the invariant that it modifies.
pub(super) const KEY: &str = "except";
/// The maximum number of exceptions, and of containers in one exception.
const MAX_ITEMS: usize = 20;

/// One exclusion from a threshold. An observation is excluded if it matches all fields.
#[derive(Debug, Clone, PartialEq)]
pub struct Exception {
    /// The machines whose clients or containers are excluded. Empty means all machines.
    pub(super) on: Vec<MachineName>,
    /// The names of the excluded containers. Empty means all containers.
    pub(super) containers: Vec<String>,
    /// The excluded periods. `None` means the whole run.
    pub(super) during: Option<During>,
    /// The grace period added to the end of each excluded period.
    pub plus: Duration,
}

named! {
    /// A kind of period that a threshold can exclude.
    pub(super) enum During {
        CutOff = "cut-off",
        LocalFault = "local-fault",
        AnyFault = "any-fault",
        StartUp = "start-up",
    }
}

static DURING: Keywords<During> = Keywords {
    display_name: "a period to exclude",
    keywords: During::KEYWORDS,
};

static TABLE: Table = Table {
    display_name: "`except`",
    fields: &[
        Field::optional(
            "during: cut-off",
            "Period to exclude. Default: the whole run",
            || DURING.schema(),
        ),
        Field::optional(
            "plus: 30s",
            "Grace period to add after each excluded period",
            duration::schema,
        ),
        Field::optional(
            "on: worker1",
            "Exclude only the clients or containers on these machines (names or a group). \
             Default: all machines",
            target::schema,
        ),
        Field::optional(
            "containers: [kube-scheduler]",
            "Exclude only the containers with these names. Requires `none-crashed`",
            || json!({ "type": "array", "items": name::label_schema(), "minItems": 1 }),
        ),
    ],
};

pub(super) fn schema() -> Json {
    json!({
        "description": "Clients, containers or periods to exclude from the thresholds of this entry",
        "anyOf": [TABLE.schema(), { "type": "array", "items": TABLE.schema() }],
    })
}

/// Decodes a single exception or a list of exceptions.
pub(super) fn decode(
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Vec<Exception>> {
    at_most(node, MAX_ITEMS, "exceptions", problems)?;
    let items = node.items().unwrap_or(slice::from_ref(node));
    items
        .iter()
        .map(|item| decode_one(item, scope, problems))
        .collect()
}

fn decode_one(node: &Node, scope: &Scope, problems: &mut Problems) -> Option<Exception> {
    let fields = TABLE.open(node, problems)?;
    let needs_time = fields.get("plus").is_some() || node.entries()?.is_empty();
    if needs_time && fields.get("during").is_none() {
        problems
            .error(&node.place, "`except` does not specify a period to exclude")
            .fix("add `during`, for example `during: any-fault`");
    }
    if let Some(times) = fields
        .get("during")
        .filter(|during| during.items().is_some())
    {
        times.expected("a single period to exclude", problems).fix(
            "write a list of exceptions: `except: [{ during: cut-off }, { during: start-up }]`",
        );
        return None;
    }
    let on = fields.read("on", problems, |node, problems| {
        decode_machines(node, scope, problems)
    });
    let containers = fields.read("containers", problems, decode_containers);
    Some(Exception {
        on: on.unwrap_or_default(),
        containers: containers.unwrap_or_default(),
        during: fields.read("during", problems, |node, problems| {
            DURING.decode(node, problems)
        }),
        plus: fields
            .read("plus", problems, duration::decode)
            .unwrap_or_default(),
    })
}

fn decode_machines(
    node: &Node,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Vec<MachineName>> {
    if let StepTarget::Machines(machines) = target::decode(node, scope, problems)? {
        return Some(machines);
    }
    problems
        .error(&node.place, "`except` cannot use a selector")
        .fix("name the machines, or write `during: local-fault` instead of `on`");
    None
}

fn decode_containers(node: &Node, problems: &mut Problems) -> Option<Vec<String>> {
    at_most(node, MAX_ITEMS, "containers", problems)?;
    let names = list(node, problems)?;
    if names.is_empty() {
        problems
            .error(&node.place, "the list of containers is empty")
            .fix("name at least one container, for example `[kube-scheduler]`");
    }
    names
        .iter()
        .map(|item| name::decode_label(item, "a container", problems))
        .collect()
}

impl Exception {
    /// Returns true if this exception excludes the time before the first success.
    pub(crate) fn is_start_up(&self) -> bool {
        self.during == Some(During::StartUp)
    }

    /// Returns true if this exception can apply on `machine`. `None` means the host.
    pub(super) fn applies_on(&self, machine: Option<&MachineName>) -> bool {
        match machine {
            Some(machine) => self.on.is_empty() || self.on.contains(machine),
            None => {
                self.on.is_empty()
                    && !matches!(self.during, Some(During::CutOff | During::LocalFault))
            }
        }
    }

    /// Returns the excluded periods on `machine`. `first_success` marks the end of the start-up
    /// period.
    pub(super) fn periods(
        &self,
        machine: Option<&MachineName>,
        first_success: Option<Moment>,
        cluster: &Cluster,
        history: &History,
    ) -> Periods {
        if !self.applies_on(machine) {
            return Periods::default();
        }
        let periods = match self.during {
            None => Periods::always(),
            Some(During::CutOff) => {
                machine.map_or_default(|it| history.cut_off_periods(it, cluster))
            }
            Some(During::LocalFault) => {
                machine.map_or_default(|it| history.faulty_periods(it, cluster))
            }
            Some(During::AnyFault) => history
                .injected_faults()
                .map(|fault| fault.period())
                .collect(),
            Some(During::StartUp) => {
                (Moment::DISTANT_PAST..first_success.unwrap_or(Moment::NEVER)).into()
            }
        };
        let plus = self.plus;
        periods
            .iter()
            .map(|period| period.start..period.end + plus)
            .collect()
    }

    /// Describes the exception without its machines, for example `while cut off plus 30s`.
    pub fn why(&self) -> String {
        let during = match self.during {
            None => "at any time",
            Some(During::CutOff) => "while cut off",
            Some(During::LocalFault) => "during a local fault",
            Some(During::AnyFault) => "during any fault",
            Some(During::StartUp) => "during start-up",
        };
        let mut text = during.to_owned();
        if !self.containers.is_empty() {
            text = format!("for {} {text}", self.containers.join(" and "));
        }
        if !self.plus.is_zero() {
            text += &format!(" plus {}", format_duration(self.plus));
        }
        text
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.on.is_empty() {
            write!(f, "on {} ", self.on.join(", "))?;
        }
        f.write_str(&self.why())
    }
}

impl constructors::Check {
    /// Converts the check into an invariant that applies only after the check first becomes true.
    /// Use this for an application that the test itself installs.
    ///
    /// In a scenario file, this is `except: { during: start-up }`.
    pub fn after_start_up(mut self) -> constructors::Invariant {
        self.0[KEY] = constructors::Except::start_up().0;
        self.into()
    }
}

impl constructors::Threshold<constructors::Containers> {
    /// Ignores crashes of the named containers wherever and whenever `exception` applies.
    pub fn except_containers(self, names: &[&str], mut exception: constructors::Except) -> Self {
        exception.0["containers"] = json!(names);
        self.except(exception)
    }
}

impl<K> constructors::Threshold<K> {
    /// Excludes clients or periods from this threshold. Repeated calls add further exclusions.
    ///
    /// A lost write is always a violation, regardless of exclusions.
    pub fn except(mut self, exception: constructors::Except) -> Self {
        match &mut self.0[KEY] {
            Json::Array(all) => all.push(exception.0),
            none => *none = Json::Array(vec![exception.0]),
        }
        self
    }
}

impl constructors::Except {
    /// Excludes the periods in which a client's machine is off, or is separated from at least half
    /// of the etcd members.
    pub fn cut_off() -> Self {
        Self(json!({ "during": During::CutOff }))
    }

    /// Excludes the periods in which the machine of a client or container has a fault.
    pub fn local_fault() -> Self {
        Self(json!({ "during": During::LocalFault }))
    }

    /// Excludes the periods in which any machine has a fault.
    pub fn any_fault() -> Self {
        Self(json!({ "during": During::AnyFault }))
    }

    /// Excludes the time before the first success. Use this for an application that the test itself
    /// installs.
    pub fn start_up() -> Self {
        Self(json!({ "during": During::StartUp }))
    }

    /// Excludes the whole run. Narrow the exclusion with [`on`](Self::on) or
    /// [`except_containers`](constructors::Threshold::except_containers).
    pub fn whole_run() -> Self {
        Self(json!({}))
    }

    /// Extends each excluded period by a grace period.
    pub fn plus(mut self, time: Duration) -> Self {
        self.0["plus"] = json!(format_duration(time));
        self
    }

    /// Restricts the exclusion to the clients or containers on these machines. Selectors such as
    /// `one-master` are not allowed.
    pub fn on(mut self, machines: impl Into<constructors::Target>) -> Self {
        self.0["on"] = json!(machines.into());
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::constructors::tests::assert_valid;
    use crate::constructors::{Check, Containers, Except, Writes};

    #[test]
    fn constructors_build_valid_exceptions() {
        let crashes = Containers::none_crashed()
            .except(Except::cut_off().plus(Duration::from_secs(30)))
            .except(Except::local_fault().on("worker1"))
            .except(Except::any_fault())
            .except_containers(&["etcd"], Except::whole_run());
        assert_valid(&crashes);
        assert_eq!(
            crashes.0[KEY][0],
            json!({ "during": "cut-off", "plus": "30s" })
        );
        assert_valid(&Writes::to("db").none_lost().except(Except::start_up()));
        assert_valid(&Check::nodes_ready().after_start_up());
    }
}
