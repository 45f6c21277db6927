//! `except`: the one way in which a scenario says which clients or which time a limit leaves out.

use std::time::Duration;
use std::{fmt, slice};

use quorate_model::history::{History, Periods};
use quorate_model::named::named;
use quorate_model::text::format_duration;
use quorate_model::{Cluster, MachineName, Moment, Target};
use quorate_syntax::table::{Field, Keywords, Table, at_most, list};
use quorate_syntax::{Node, Problems, Scope, duration, name, target};
use serde_json::{Value as Json, json};

use crate::constructors;

/// The key, which stands beside an invariant.
pub(super) const KEY: &str = "except";
/// The most items in its list, and the most containers in one item.
const MAX_ITEMS: usize = 20;

/// Something that a limit leaves out: whatever matches all fields.
#[derive(Debug, Clone, PartialEq)]
pub struct Exception {
    /// The machines of the clients or containers. Empty for all.
    pub(super) on: Vec<MachineName>,
    /// The names of the containers. Empty for all.
    pub(super) containers: Vec<String>,
    /// The time, unless it is the whole run.
    pub(super) during: Option<During>,
    /// How much longer each of these times lasts.
    pub plus: Duration,
}

named! {
    /// A time that a limit can leave out.
    pub(super) enum During {
        CutOff = "cut-off",
        LocalFault = "local-fault",
        AnyFault = "any-fault",
        StartUp = "start-up",
    }
}

static DURING: Keywords<During> = Keywords {
    what: "a time to leave out",
    keywords: During::KEYWORDS,
};

static TABLE: Table = Table {
    what: "`except`",
    fields: &[
        Field::optional(
            "during: cut-off",
            "The time to leave out. Default: the whole run",
            || DURING.schema(),
        ),
        Field::optional(
            "plus: 30s",
            "Also leave out this long after each such time",
            duration::schema,
        ),
        Field::optional(
            "on: worker1",
            "Only the clients or containers on these machines: names or a group. Default: all",
            target::schema,
        ),
        Field::optional(
            "containers: [kube-scheduler]",
            "Only the containers with these names. For `none-crashed`",
            || json!({ "type": "array", "items": name::label_schema(), "minItems": 1 }),
        ),
    ],
};

pub(super) fn schema() -> Json {
    json!({
        "description": "The clients or the time that these limits leave out",
        "anyOf": [TABLE.schema(), { "type": "array", "items": TABLE.schema() }],
    })
}

/// Reads one exception, or a list.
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
            .error(&node.place, "`except` does not say which time to leave out")
            .fix("add for example `during: any-fault`");
    }
    if let Some(times) = fields.get("during").filter(|it| it.items().is_some()) {
        times.expected("one time to leave out", problems).fix(
            "write a list of exceptions: `except: [{ during: cut-off }, { during: start-up }]`",
        );
        return None;
    }
    let on = fields.read("on", problems, |n, p| decode_machines(n, scope, p));
    let containers = fields.read("containers", problems, decode_containers);
    Some(Exception {
        on: on.unwrap_or_default(),
        containers: containers.unwrap_or_default(),
        during: fields.read("during", problems, |n, p| DURING.decode(n, p)),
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
    if let Target::Machines(machines) = target::decode(node, scope, problems)? {
        return Some(machines);
    }
    problems
        .error(&node.place, "`except` cannot refer to a choice")
        .fix("name the machines, or write `during: local-fault` instead of `on`");
    None
}

fn decode_containers(node: &Node, problems: &mut Problems) -> Option<Vec<String>> {
    at_most(node, MAX_ITEMS, "containers", problems)?;
    let names = list(node, problems)?;
    if names.is_empty() {
        problems
            .error(&node.place, "this list names no container")
            .fix("write for example `[kube-scheduler]`");
    }
    names
        .iter()
        .map(|it| name::decode_label(it, "a container", problems))
        .collect()
}

impl Exception {
    /// Whether it leaves out the time before the first success.
    pub(crate) fn is_start_up(&self) -> bool {
        self.during == Some(During::StartUp)
    }

    /// Whether it can leave out anything on this machine. `None` is the host of Quorate.
    pub(super) fn applies_on(&self, machine: Option<&str>) -> bool {
        match machine {
            Some(machine) => self.on.is_empty() || self.on.iter().any(|it| it.as_str() == machine),
            None => {
                self.on.is_empty()
                    && !matches!(self.during, Some(During::CutOff | During::LocalFault))
            }
        }
    }

    /// The times that it leaves out on a machine, for a client that had its first success then.
    pub(super) fn periods(
        &self,
        machine: Option<&str>,
        first_success: Option<Moment>,
        cluster: &Cluster,
        history: &History,
    ) -> Periods {
        if !self.applies_on(machine) {
            return Periods::default();
        }
        let machine = machine.unwrap_or_default();
        let periods = match self.during {
            None => Periods::always(),
            Some(During::CutOff) => history.cut_off(machine, cluster),
            Some(During::LocalFault) => history.faulty(machine, cluster),
            Some(During::AnyFault) => history.injected().map(|it| it.period()).collect(),
            Some(During::StartUp) => {
                (Moment::DISTANT_PAST..first_success.unwrap_or(Moment::NEVER)).into()
            }
        };
        let plus = self.plus;
        periods.iter().map(|it| it.start..it.end + plus).collect()
    }

    /// What it leaves out on each of its machines, such as `while cut off, plus 30s`.
    pub fn why(&self) -> String {
        let during = match self.during {
            None => "at any time",
            Some(During::CutOff) => "while cut off",
            Some(During::LocalFault) => "during a local fault",
            Some(During::AnyFault) => "during any fault",
            Some(During::StartUp) => "during start-up",
        };
        let mut words = during.to_owned();
        if !self.containers.is_empty() {
            words = format!("for {} {words}", self.containers.join(" and "));
        }
        if !self.plus.is_zero() {
            words += &format!(" plus {}", format_duration(self.plus));
        }
        words
    }
}

impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.on.is_empty() {
            write!(f, "on {} ", MachineName::list(&self.on))?;
        }
        f.write_str(&self.why())
    }
}

impl constructors::Check {
    /// The invariant that the check stays true once it has become true, for an application that the
    /// test installs. In a scenario file, this is `except: { during: start-up }`.
    pub fn after_start_up(mut self) -> constructors::Invariant {
        self.0[KEY] = constructors::Except::start_up().0;
        self.into()
    }
}

impl constructors::Threshold<constructors::Containers> {
    /// Leaves out the containers with these names, where and when the exception applies.
    pub fn except_containers(self, names: &[&str], mut exception: constructors::Except) -> Self {
        exception.0["containers"] = json!(names);
        self.except(exception)
    }
}

impl<K> constructors::Threshold<K> {
    /// Leaves out some clients or some time. Call it again to leave out more. It never excuses a
    /// lost write.
    pub fn except(mut self, exception: constructors::Except) -> Self {
        match &mut self.0[KEY] {
            Json::Array(all) => all.push(exception.0),
            none => *none = Json::Array(vec![exception.0]),
        }
        self
    }
}

impl constructors::Except {
    /// The time in which a client's machine is off, or separated from at least half of the etcd
    /// members.
    pub fn cut_off() -> Self {
        Self(json!({ "during": During::CutOff }))
    }

    /// The time in which the machine of a client or a container has a fault.
    pub fn local_fault() -> Self {
        Self(json!({ "during": During::LocalFault }))
    }

    /// The time in which any machine has a fault.
    pub fn any_fault() -> Self {
        Self(json!({ "during": During::AnyFault }))
    }

    /// The time until the first success, for an application that the test installs.
    pub fn start_up() -> Self {
        Self(json!({ "during": During::StartUp }))
    }

    /// The whole run. Narrow it with [`on`](Self::on) or
    /// [`except_containers`](constructors::Threshold::except_containers).
    pub fn whole_run() -> Self {
        Self(json!({}))
    }

    /// Also leaves out this long after each such time.
    pub fn plus(mut self, time: Duration) -> Self {
        self.0["plus"] = json!(format_duration(time));
        self
    }

    /// Leaves out only the clients or containers on these machines. They cannot be a choice.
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
    fn the_constructors_make_valid_exceptions() {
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
