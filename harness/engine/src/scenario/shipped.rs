//! The scenarios that ship with Quorate. They are part of the command, so it needs no checkout.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_model::source::Source;
use quorate_model::text::quoted;
use quorate_syntax::catalog::shipped_path;
use quorate_syntax::{Diagnostic, Problems, did_you_mean};

/// A scenario that ships with Quorate.
#[derive(Debug)]
pub struct ShippedScenario {
    /// The name by which commands find it.
    pub name: &'static str,
    /// What a run answers.
    pub question: &'static str,
    /// How long it takes on two cores, with the creation of its cluster.
    pub minutes: u32,
    /// Whether `quorate run --suite` runs it.
    pub in_suite: bool,
    /// The scenario that the suite runs instead, if this one does not fit a cluster.
    stand_in: Option<&'static str>,
    file: &'static str,
}

/// `harness/engine/scenarios` links to `scenarios/`, so the files are part of the package too.
macro_rules! scenario {
    ($minutes:literal, $name:literal, $question:literal) => {
        ShippedScenario {
            name: $name,
            question: $question,
            minutes: $minutes,
            in_suite: false,
            stand_in: None,
            file: include_str!(concat!("../../scenarios/", $name, ".yaml")),
        }
    };
}

/// All scenarios, in groups with titles. The suite has one for each common failure.
pub static SCENARIOS: [(&str, &[ShippedScenario]); 5] = [
    (
        "A machine dies",
        &[
            scenario!(
                7,
                "kill-each-master",
                "Does the cluster survive the loss of any one master?"
            )
            .in_suite()
            .or("cut-off-each-master"),
            scenario!(
                8,
                "cut-off-each-master",
                "The same if Quorate cannot switch your machines off"
            ),
            scenario!(3, "kill-one-master", "The same for one random master"),
            scenario!(3, "kill-master2", "The same, but it is always master2").in_suite(),
            scenario!(
                7,
                "original-recipe",
                "Does a cluster with Calico survive a dead master, and then a stopped etcd?"
            )
            .in_suite(),
            scenario!(
                2,
                "crashed-master",
                "Does a master that crashes come back by itself?"
            )
            .in_suite(),
            scenario!(
                3,
                "kill-etcd-leader",
                "Does the API survive when the etcd leader dies?"
            ),
            scenario!(
                4,
                "five-masters",
                "Do five masters survive when two die at once?"
            ),
            scenario!(
                3,
                "quorum-lost",
                "Does the cluster recover when etcd loses its quorum?"
            )
            .in_suite(),
            scenario!(
                3,
                "worker-lost",
                "Does an application survive when a worker dies?"
            )
            .in_suite(),
            scenario!(
                3,
                "power-cut",
                "Does the cluster recover when all machines lose power?"
            )
            .in_suite(),
            scenario!(
                2,
                "balancer-lost",
                "Does the cluster recover when the balancer dies?"
            )
            .in_suite(),
            scenario!(
                4,
                "two-balancers",
                "Does another balancer take over when one dies?"
            ),
            scenario!(
                5,
                "balancers-on-masters",
                "Does the virtual address move when its master dies?"
            ),
            scenario!(
                4,
                "local-balancers",
                "Do workers with their own balancers survive a dead master?"
            ),
            scenario!(
                4,
                "dns-lost",
                "Does the cluster's DNS survive when a master dies?"
            ),
            scenario!(
                4,
                "external-etcd",
                "Does a cluster with external etcd survive a dead machine?"
            ),
            scenario!(
                3,
                "frozen-leader",
                "Does the API survive when a master freezes and wakes up?"
            ),
        ],
    ),
    (
        "Planned maintenance",
        &[
            scenario!(
                3,
                "rolling-reboot",
                "Can I reboot the masters one after the other?"
            ),
            scenario!(
                14,
                "upgrade",
                "What does a Kubernetes upgrade cost my users?"
            ),
            scenario!(
                16,
                "failed-upgrade",
                "Can I go on after an upgrade has failed?"
            ),
            scenario!(
                6,
                "renewed-certificates",
                "Can I renew certificates, also after they have expired?"
            ),
            scenario!(4, "replace-dead-master", "Can I replace a dead master?"),
            scenario!(
                4,
                "restored-snapshot",
                "Can I restore etcd from a snapshot?"
            ),
            scenario!(
                1,
                "single",
                "Does a cluster with only one master survive a reboot?"
            ),
        ],
    ),
    (
        "A process dies",
        &[
            scenario!(
                4,
                "control-plane-stopped",
                "Does another master take over when a control plane component stops?"
            )
            .in_suite(),
            scenario!(
                3,
                "kubelet-stopped",
                "Does the API survive when kubelet stops?"
            )
            .in_suite(),
            scenario!(3, "containerd-stopped", "The same for containerd"),
            scenario!(
                2,
                "stop-etcd",
                "Does the API survive when one etcd member stops?"
            ),
            scenario!(
                3,
                "stop-etcd-on-master2",
                "The same on master2, and does each master keep its DaemonSet pod?"
            )
            .in_suite()
            .or("stop-etcd"),
            scenario!(
                5,
                "pods-without-api",
                "Do pods still reach each other while the API is down?"
            )
            .in_suite(),
        ],
    ),
    (
        "The network breaks",
        &[
            scenario!(
                4,
                "isolated-leader",
                "Does the API survive when a master is unplugged?"
            )
            .in_suite(),
            scenario!(
                4,
                "minority-partition",
                "Does the API survive when a master cannot reach the others?"
            ),
            scenario!(
                3,
                "one-way-partition",
                "Does the API survive when a master can receive but not send?"
            ),
            scenario!(
                3,
                "split-balancers",
                "Does the API survive when two balancers cannot hear each other?"
            ),
        ],
    ),
    (
        "Disks fail",
        &[
            scenario!(
                6,
                "full-disk",
                "Does the cluster recover when a disk fills up?"
            )
            .in_suite()
            .or("slow-member"),
            scenario!(
                9,
                "wiped-member",
                "Can I replace an etcd member that lost its data?"
            ),
            scenario!(
                3,
                "slow-member",
                "Does one slow disk or network slow down everyone?"
            ),
        ],
    ),
];

impl ShippedScenario {
    const fn in_suite(self) -> Self {
        Self {
            in_suite: true,
            ..self
        }
    }

    const fn or(self, stand_in: &'static str) -> Self {
        Self {
            stand_in: Some(stand_in),
            ..self
        }
    }

    /// The scenario that the suite runs instead, if this one does not fit a cluster.
    pub fn stand_in(&self) -> Option<&'static Self> {
        Self::all().find(|it| Some(it.name) == self.stand_in)
    }

    /// All scenarios.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        SCENARIOS.iter().flat_map(|(_, scenarios)| *scenarios)
    }

    /// The scenario with this name.
    pub fn named(name: &str, problems: &mut Problems) -> Option<&'static Self> {
        let found = Self::all().find(|scenario| scenario.name == name);
        if found.is_none() {
            unknown(name, problems);
        }
        found
    }

    /// Its file.
    pub fn text(&self) -> &'static str {
        without_schema(self.file)
    }

    /// A path for [`super::load`]. It names the scenario even if the user has a file with the same
    /// name.
    pub fn path(&self) -> PathBuf {
        shipped_path("", self.name)
    }

    fn source(&self) -> Arc<Source> {
        Source::new(&self.path(), self.text())
    }
}

/// How the user names a file: a scenario that ships with Quorate by its name, others by their path.
pub(super) fn as_written(path: &Path) -> PathBuf {
    let shipped = ShippedScenario::all().find(|scenario| scenario.path() == path);
    shipped.map_or_else(|| path.to_owned(), |scenario| scenario.name.into())
}

/// Reads what the user names: a file, or a scenario that ships with Quorate if there is neither a
/// `/` nor an extension.
pub fn read(path: &Path, problems: &mut Problems) -> Option<Arc<Source>> {
    let name = path
        .to_str()
        .filter(|name| !name.contains('/') && path.extension().is_none());
    let shipped = ShippedScenario::all()
        .find(|scenario| scenario.path() == path || Some(scenario.name) == name);
    let Some(name) = name else {
        return shipped
            .map(ShippedScenario::source)
            .or_else(|| quorate_syntax::file::read(path, problems));
    };
    // The user may mean one of these. It does not matter if it is a copy.
    let files = [
        name.to_owned(),
        format!("{name}.yaml"),
        format!("{name}.yml"),
        format!("scenarios/{name}.yaml"),
    ];
    let is_other = |file: &&String| {
        let file = Path::new(file);
        let source = Source::open(file, file.parent().unwrap_or(file));
        source.is_ok_and(|it| {
            shipped.is_none_or(|shipped| shipped.text() != without_schema(&it.text))
        })
    };
    match (files.iter().find(is_other), shipped) {
        (None, Some(shipped)) => return Some(shipped.source()),
        (None, None) => unknown(name, problems),
        (Some(file), None) => {
            unknown(name, problems).fix(format!("for the file, write `./{file}`"))
        }
        (Some(file), Some(_)) => problems
            .option_error(format!(
                "{} is the name of a file, not only of a scenario",
                quoted(name)
            ))
            .fix(format!(
                "for the file, write `./{file}`; to use a scenario of Quorate, rename the file"
            )),
    };
    None
}

fn unknown<'a>(name: &str, problems: &'a mut Problems) -> &'a mut Diagnostic {
    let fix = did_you_mean(name, ShippedScenario::all().map(|scenario| scenario.name))
        .unwrap_or_else(|| {
            "`quorate scenarios` lists all names; for a file, write its path".to_owned()
        });
    problems
        .option_error(format!(
            "no scenario named {} comes with Quorate",
            quoted(name)
        ))
        .fix(fix)
}

/// A scenario without the line that tells editors in the repository where its schema is.
fn without_schema(text: &str) -> &str {
    match text.split_once('\n') {
        Some((first, rest)) if first.starts_with("# yaml-language-server:") => rest,
        _ => text,
    }
}
