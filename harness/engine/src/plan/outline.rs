//! The output of `quorate plan`.

use std::fmt;
use std::time::Duration;

use quorate_cluster::balancer;
use quorate_model::text::{format_duration, format_size};
use quorate_model::{LoadBalancer, Topology};
use quorate_steps::fault;
use quorate_steps::fault::{Changes, FaultActionExt};

use crate::scenario::{Action, Scenario, Step};

/// What a run of a scenario would do.
#[derive(Debug, Clone, PartialEq)]
pub struct Outline {
    /// The scenario's name.
    pub scenario: String,
    /// The topology's name.
    pub topology: String,
    /// The private network of all machines.
    pub network: String,
    /// All machines, in the order of the topology.
    pub machines: Vec<MachineOutline>,
    /// What Quorate installs on them, unless somebody else built the cluster.
    pub recipe: Option<RecipeOutline>,
    /// What keeps the cluster busy meanwhile.
    pub load: String,
    /// In a cluster that somebody else built: the objects that the run creates, and the data that it
    /// writes.
    pub creates: Vec<String>,
    /// The invariants, which must hold from the first step to the end.
    pub always: Vec<LineOutline>,
    /// The steps, in order.
    pub steps: Vec<StepOutline>,
    /// The steps that run at the end, whatever has happened.
    pub finally: Vec<LineOutline>,
}

/// What Quorate installs on the machines.
#[derive(Debug, Clone, PartialEq)]
pub struct RecipeOutline {
    /// The requested version of Kubernetes. If absent, a run uses the default version.
    pub kubernetes: Option<String>,
    /// Whether the cluster starts with an older version, and steps upgrade it to this one.
    pub upgrades: bool,
    /// That older version. If absent, it is the minor release before.
    pub upgraded_from: Option<String>,
    /// What connects the pods.
    pub network_plugin: String,
    /// The load balancer's program, settings and template files.
    pub load_balancer: String,
    /// What runs on the cluster.
    pub workload: String,
    /// What machines and pods can reach outside of the cluster.
    pub fence: String,
}

/// A machine.
#[derive(Debug, Clone, PartialEq)]
pub struct MachineOutline {
    /// Its name.
    pub name: String,
    /// What it is for.
    pub role: String,
    /// Its address on the private network.
    pub ip: String,
    /// Its number of CPUs, if Quorate creates it.
    pub cpus: Option<u32>,
    /// Its memory in bytes, if Quorate creates it.
    pub memory: Option<u64>,
}

/// A line of the scenario.
#[derive(Debug, Clone, PartialEq)]
pub struct LineOutline {
    /// Its title.
    pub title: String,
    /// Its number, from 1.
    pub line: u32,
}

/// A step.
#[derive(Debug, Clone, PartialEq)]
pub struct StepOutline {
    /// Its title.
    pub title: String,
    /// Its line in the scenario file, from 1.
    pub line: u32,
    /// Its time limit.
    pub deadline: Duration,
    /// The step that reverts it. Quorate does it at the end of the run, if the scenario does not.
    pub reverted_by: Option<String>,
    /// What it changes until then, if somebody else built the cluster.
    pub changes: Option<String>,
}

impl Outline {
    /// The outline of a scenario.
    pub fn of(scenario: &Scenario) -> Self {
        let topology = &scenario.topology;
        let machines = topology.machines.values().map(|machine| MachineOutline {
            name: machine.name.to_string(),
            role: machine.role.to_string(),
            ip: machine.ip.to_string(),
            cpus: topology.recipe().map(|_| machine.cpus),
            memory: topology.recipe().map(|_| machine.memory),
        });
        let always = scenario.always.iter().map(|always| LineOutline {
            title: always.to_string(),
            line: always.line,
        });
        let line = |step: &Step| LineOutline {
            title: step.to_string(),
            line: step.line(),
        };
        let reverted_by = |step: &Step| {
            let Action::Fault(fault) = &step.action else {
                return None;
            };
            Some(fault::inverse(&fault.verb)?.as_str().to_owned())
        };
        let changes = |step: &Step| {
            topology.attachment()?;
            let Changes { how, ends_itself } = step.fault()?.verb.spec().changes?;
            let lease = format_duration(fault::LEASE);
            Some(match ends_itself {
                true => format!("{how}. If this host fails, the machine reverts it after {lease}"),
                false => format!("{how}. If this host fails, it stays until `quorate clean`"),
            })
        };
        let steps = scenario.steps.iter().map(|step| StepOutline {
            title: step.to_string(),
            line: step.line(),
            deadline: step.deadline(),
            reverted_by: reverted_by(step),
            changes: changes(step),
        });
        let recipe = topology.recipe().map(|recipe| RecipeOutline {
            kubernetes: recipe
                .kubernetes
                .first_choice(scenario.upgrades())
                .as_ref()
                .map(ToString::to_string),
            upgrades: scenario.upgrades(),
            upgraded_from: recipe
                .kubernetes
                .upgraded_from
                .as_ref()
                .map(ToString::to_string),
            network_plugin: recipe.kubernetes.network_plugin.to_string(),
            load_balancer: load_balancer(&recipe.load_balancer),
            workload: match &scenario.workload {
                own if own.parts.is_empty() => recipe.workload.to_string(),
                own => format!("{}, and for this scenario {own}", recipe.workload),
            },
            fence: fence(topology),
        });
        Self {
            scenario: scenario.name.to_string(),
            topology: topology.name.to_string(),
            network: topology.network.to_string(),
            machines: machines.collect(),
            recipe,
            load: scenario.load.to_string(),
            creates: Vec::new(),
            always: always.collect(),
            steps: steps.collect(),
            finally: scenario.finally.iter().map(line).collect(),
        }
    }
}

fn fence(topology: &Topology) -> String {
    let allowed = Vec::from_iter(topology.allowed_egress().iter().map(ToString::to_string));
    if allowed.is_empty() {
        "machines and pods reach nothing outside of the cluster".to_owned()
    } else {
        format!(
            "outside of the cluster, machines and pods reach only {}",
            allowed.join(", ")
        )
    }
}

fn load_balancer(settings: &LoadBalancer) -> String {
    let mut parts = vec![match settings.program {
        Some(program) if settings.on_workers => format!("{program} on each worker"),
        Some(program) => program.to_string(),
        None if settings.kube_vip.is_some() => "kube-vip".to_owned(),
        None => "keepalived without a proxy".to_owned(),
    }];
    let in_use = balancer::settings_in_use(settings);
    parts.extend(in_use.iter().map(|(key, value)| format!("{key} {value}")));
    parts.extend(settings.files().map(|file| file.path.display().to_string()));
    parts.join(", ")
}

impl fmt::Display for Outline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            scenario,
            topology,
            network,
            ..
        } = self;
        write!(f, "{scenario}\n\nmachines ({topology}, network {network}")?;
        if let Some(RecipeOutline {
            kubernetes,
            upgrades,
            upgraded_from,
            network_plugin,
            ..
        }) = &self.recipe
        {
            let version = kubernetes.as_deref().unwrap_or("(default version)");
            let from = upgraded_from.as_deref().unwrap_or("the previous release");
            let from = if *upgrades {
                format!("upgraded from {from} to ")
            } else {
                String::new()
            };
            write!(
                f,
                ", {from}Kubernetes {version}, network plugin {network_plugin}"
            )?;
        }
        writeln!(f, ")")?;
        for MachineOutline {
            name,
            role,
            ip,
            cpus,
            memory,
        } in &self.machines
        {
            write!(f, "  {name:<12} {role:<9} {ip:<15}")?;
            if let (Some(cpus), Some(memory)) = (cpus, memory) {
                write!(
                    f,
                    " {cpus} CPU{}, {}",
                    if *cpus == 1 { "" } else { "s" },
                    format_size(*memory)
                )?;
            }
            writeln!(f)?;
        }
        if let Some(RecipeOutline {
            load_balancer,
            workload,
            fence,
            ..
        }) = &self.recipe
        {
            writeln!(
                f,
                "load balancer: {load_balancer}\nworkload: {workload}\nfence: {fence}"
            )?;
        }
        if !self.load.is_empty() {
            writeln!(f, "load: {}", self.load)?;
        }
        if !self.creates.is_empty() {
            writeln!(
                f,
                "\ncreated in your cluster\n  {}",
                self.creates.join("\n  ")
            )?;
        }
        write_lines(f, "always", &self.always)?;
        writeln!(f, "\nsteps")?;
        for (
            number,
            StepOutline {
                title,
                line,
                deadline,
                reverted_by,
                changes,
            },
        ) in (1..).zip(&self.steps)
        {
            let deadline = format_duration(*deadline);
            let reverted = reverted_by
                .as_ref()
                .map(|verb| format!(", reverted by `{verb}`"))
                .unwrap_or_default();
            writeln!(
                f,
                "  {number:>2}. {title} (line {line}, at most {deadline}{reverted})"
            )?;
            if let Some(changes) = changes {
                writeln!(f, "      {changes}")?;
            }
        }
        write_lines(f, "finally, whatever has happened", &self.finally)
    }
}

fn write_lines(f: &mut fmt::Formatter<'_>, heading: &str, lines: &[LineOutline]) -> fmt::Result {
    if !lines.is_empty() {
        writeln!(f, "\n{heading}")?;
    }
    lines
        .iter()
        .try_for_each(|LineOutline { title, line }| writeln!(f, "  {title} (line {line})"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_cluster::topology::LoadOptions;

    use super::*;
    use crate::scenario::load;

    #[test]
    fn the_outline_of_a_shipped_scenario_stays_the_same() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scenarios/five-masters.yaml");
        let scenario = load(&file, &LoadOptions::default()).unwrap().scenario;
        let outline = Outline::of(&scenario);
        insta::assert_snapshot!("outline", outline.to_string());
    }
}
