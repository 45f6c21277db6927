//! Implements [`Resolver`] for [`LoadOptions`]: plans a scenario's cluster and applies the
//! command-line options to it.

use quorate_model::gap::Accepted;
use quorate_model::source::Place;
use quorate_model::{Cluster, DEFAULT_NETWORK, Requirements, Role, relocate};
use quorate_syntax::finish;
use quorate_syntax::overrides::{self, Override};
use quorate_syntax::{Node, Problems, Resolver, Scope, Value, cluster_file, file, yaml};

use super::{LoadOptions, decode, images, library, versions};
use crate::recipe::Recipe;

impl Resolver for LoadOptions {
    fn resolve_topology(&self, file: Option<&Node>, problems: &mut Problems) -> Option<Cluster> {
        let node = match file {
            Some(node) => node,
            None => &yaml::parse(&library::default()?, problems)?,
        };
        decode(node, self, &mut Scope::default(), problems)
    }

    fn resolve_scenario(
        &self,
        scenario: &Node,
        scope: &mut Scope,
        problems: &mut Problems,
    ) -> Option<Cluster> {
        let mut options = self.clone();
        if scenario.get("workload").is_some() {
            // Workload overrides apply to the scenario's own workload instead.
            options
                .overrides
                .retain(|change| !change.is_about_workload());
        }
        if scenario.get("topology").is_none() && self.cluster.is_none() {
            options.topology = self.topology.clone().or(self.default_topology.clone());
            if options.topology.is_none() {
                let fix = "add `topology: stacked-3`, pass `--cluster FILE`, \
                    or create a persistent cluster with `quorate up`";
                problems
                    .error(&scenario.place, "missing key `topology`")
                    .fix(fix);
            }
        }
        let mut cluster = options.declared_topology(scenario, scope, problems);
        if self.cluster.is_some() || options.topology.is_some() {
            *scope = Scope::default();
            let found = options.replacement(scope, problems);
            // The scenario's original topology defines how many machines it needs.
            if let (Some(required), Some(found), Some(node)) =
                (&cluster, &found, scenario.get("topology"))
                && check_size(required, found, &node.place, problems).is_none()
            {
                // Clear the scope, so that steps that refer to missing machines do not repeat the
                // error.
                *scope = Scope::default();
                return None;
            }
            cluster = found;
        }
        scope.has_other_workload =
            self.topology.is_some() || options.overrides.iter().any(Override::is_about_workload);
        let images = scenario.get("images");
        let images = images.and_then(|node| images::decode(node, self, problems));
        let mut cluster = cluster?;
        if let Some(images) = images {
            Recipe::edit(&mut cluster, |recipe| recipe.images.extend(images));
        }
        Some(cluster)
    }

    fn require(&self, cluster: &mut Cluster, requirements: &Requirements, problems: &mut Problems) {
        if self.upgraded_from.is_some() && requirements.upgrades.is_empty() {
            let problem = format!(
                "`--from` applies only to upgrades, but {} has no `upgrade` step",
                requirements.scenario.value
            );
            problems
                .option_error(problem)
                .fix("use `--kubernetes-version`");
        }
        Recipe::edit(cluster, |recipe| {
            recipe.etcd_disk = requirements.etcd_disk;
            versions::choose(&mut recipe.kubernetes, requirements, self, problems);
        });
        if cluster.disposable {
            self.pin_addresses(cluster, requirements, problems);
        }
    }

    fn accepted(&self) -> Accepted {
        self.accepted.clone()
    }

    fn ships(&self, name: &str) -> bool {
        library::has(name)
    }

    fn overrides(&self) -> Vec<Override> {
        let version = self.kubernetes_version.as_ref().map(|version| Override {
            key: "kubernetes.version".to_owned(),
            value: version.to_string(),
        });
        self.overrides.iter().cloned().chain(version).collect()
    }
}

impl LoadOptions {
    /// Loads the replacement given with `--cluster` or `--topology`, if any, on its own.
    ///
    /// # Errors
    /// Returns all problems if the replacement or an option that changes it is invalid.
    pub fn validate_replacement(&self) -> Result<(), Problems> {
        if self.cluster.is_some() || self.topology.is_some() {
            finish(|problems| self.replacement(&mut Scope::default(), problems))?;
        }
        Ok(())
    }

    /// Plans the topology that the scenario references or defines inline.
    fn declared_topology(
        &self,
        scenario: &Node,
        scope: &mut Scope,
        problems: &mut Problems,
    ) -> Option<Cluster> {
        let node = scenario.get("topology")?;
        // With `--topology`, the other options apply to the replacement.
        let unchanged = Self::default();
        let options = if self.topology.is_some() {
            &unchanged
        } else {
            self
        };
        let mut cluster = decode(node, options, scope, problems)?;
        if node.entries().is_some() && node.get("name").is_none() {
            scenario
                .get("name")?
                .scalar()?
                .clone_into(&mut cluster.name);
        }
        Some(cluster)
    }

    /// Loads the replacement given with `--cluster` or `--topology`.
    fn replacement(&self, scope: &mut Scope, problems: &mut Problems) -> Option<Cluster> {
        if let Some(path) = &self.cluster {
            return cluster_file::decode_file(path, scope, problems);
        }
        let path = self.topology.as_ref()?;
        let written = path.display().to_string();
        let node = if written.contains(['/', '.']) {
            yaml::parse(&file::read(path, problems)?, problems)?
        } else {
            Node {
                is_plain: true,
                place: overrides::command_line(&written).line(0),
                value: Value::Scalar(written),
            }
        };
        decode(&node, self, scope, problems)
    }

    /// Pins the cluster to its network if the scenario hard-codes one of its addresses. In another
    /// network, that address could belong to someone else.
    fn pin_addresses(
        &self,
        cluster: &mut Cluster,
        requirements: &Requirements,
        problems: &mut Problems,
    ) {
        let mut literals = requirements.addresses.iter();
        if literals.any(|address| cluster.network.contains(address)) {
            cluster.any_network = false;
        }
        let named = cluster
            .machines
            .values()
            .map(|machine| (machine, relocate(machine.ip, DEFAULT_NETWORK)))
            .find(|(_, address)| requirements.addresses.contains(address));
        let Some((machine, address)) = named else {
            return;
        };
        if self.network.is_some() && machine.ip != address {
            let problem = format!(
                "the scenario hard-codes {address}, but the address of {} is now {}",
                machine.name, machine.ip
            );
            let fix = "refer to the machine by name; in scripts, use a variable such as \
                       `$IP_MASTER1`";
            problems
                .warning(&requirements.scenario.place, problem)
                .fix(fix);
        }
    }
}

/// Reports a cluster that is too small for a scenario.
fn check_size(
    required: &Cluster,
    found: &Cluster,
    place: &Place,
    problems: &mut Problems,
) -> Option<()> {
    for role in [Role::Master, Role::Worker, Role::Etcd] {
        let [required, found] = [required, found].map(|cluster| cluster.of_role(role).count());
        // Allow fewer than three masters, so that the scenario exposes the lack of redundancy.
        let is_exempt = role == Role::Master && required <= 3;
        if found < required && !is_exempt {
            let problem = format!(
                "this scenario needs {required} {}, but the cluster has {found}",
                role.plural()
            );
            let fix = format!(
                "add {0} to the cluster, or change the scenario's `topology` to one with fewer {0}",
                role.plural()
            );
            problems.error(place, problem).fix(fix);
            return None;
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use quorate_engine::scenario::load;

    use super::*;

    fn plan(scenario: &str, options: &LoadOptions) -> Cluster {
        load(Path::new(scenario), options).unwrap().scenario.cluster
    }

    #[test]
    fn require_adds_an_etcd_disk_only_for_scenarios_that_fill_it() {
        for (scenario, expected) in [("full-disk", true), ("kill-master2", false)] {
            let cluster = plan(scenario, &LoadOptions::default());
            assert!(cluster.disposable);
            assert_eq!(Recipe::of(&cluster).unwrap().etcd_disk, expected);
        }
    }

    #[test]
    fn service_addresses_move_with_the_network_unless_a_literal_pins_it() {
        for (destination, can_move) in [
            ("ingress: shop", true),
            ("url: 'http://172.27.11.240/'", false),
        ] {
            let file = tempfile::NamedTempFile::with_suffix(".yaml").unwrap();
            let text = format!(
                "name: a\ntopology: {{ extends: single, service-addresses: 172.27.11.240/29 }}\n\
                 steps: [{{ expect: {{ http: {{ {destination} }}, within: 1m }} }}]"
            );
            std::fs::write(&file, text).unwrap();
            let mut cluster = plan(file.path().to_str().unwrap(), &LoadOptions::default());
            assert_eq!(cluster.any_network, can_move);

            cluster.move_to("10.0.5.0/24".parse().unwrap());
            assert_eq!(cluster.service_addresses, "10.0.5.240/29".parse().ok());
            assert!(cluster.may_probe([10, 0, 5, 240].into()));
            assert!(!cluster.may_probe([172, 27, 11, 240].into()));
        }
    }

    #[test]
    fn cluster_file_yields_a_cluster_that_is_not_disposable() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "name: lab\nallow-disruption: true\ndistribution: kubeadm\n\
                    api: https://192.0.2.100:6443\nnetwork: 192.0.2.0/24\n\
                    machines: { master1: { role: master, ip: 192.0.2.11, ssh: master1 } }";
        std::fs::write(&file, text).unwrap();
        let options = LoadOptions {
            cluster: Some(file.path().to_owned()),
            ..LoadOptions::default()
        };
        let cluster = plan("kill-each-master", &options);
        assert!(!cluster.disposable);
        assert!(Recipe::of(&cluster).is_none());
        assert_eq!(cluster.virtual_ip, Some([192, 0, 2, 100].into()));
    }
}
