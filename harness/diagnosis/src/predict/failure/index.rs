//! Lookup tables over a snapshot, so that the cost of a failure depends only on the pods it affects.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::snapshot::{PodSnapshot, Resources, ServiceSnapshot, Snapshot};
use quorate_model::{EntryKind, Owner, Site, SiteAddress};

use crate::predict::timers::grace_seconds;
use crate::predict::{Component, Prediction, Rule, Severity, Subject, Target, Trigger};

pub(super) type Pods<'a> = Vec<&'a PodSnapshot>;

/// The pods of one controller, except those that are terminating.
pub(super) struct Workload<'a> {
    pub(super) owner: &'a Owner,
    pub(super) ready: Pods<'a>,
    pub(super) unready: Pods<'a>,
    pub(super) services: BTreeSet<&'a str>,
}

impl Workload<'_> {
    pub(super) fn subject(&self, provides: Option<Component>) -> Subject {
        Subject::Workload {
            owner: self.owner.clone(),
            services: self.services.iter().map(ToString::to_string).collect(),
            provides,
        }
    }
}

/// A site or cluster service, with the Services that it needs.
pub(super) struct Dependent {
    pub(super) target: Target,
    /// All of these must work. A site has one path, and pod creation has one for each webhook.
    pub(super) paths: Vec<Path>,
    /// Whether the site is only a node port. Those often expose dashboards to administrators.
    pub(super) is_node_port: bool,
}

#[derive(Default)]
pub(super) struct Path {
    /// The Services that a request passes through in turn. Those of one hop share the requests.
    pub(super) hops: Vec<Vec<String>>,
    /// The Service that owns the site's external address, if it forwards only to local pods.
    pub(super) local_front: Option<String>,
}

pub(super) struct Index<'a> {
    pub(super) snapshot: &'a Snapshot,
    pub(super) grace_seconds: u64,
    pub(super) workloads: BTreeMap<&'a Owner, Workload<'a>>,
    pub(super) on_node: BTreeMap<&'a str, Pods<'a>>,
    pub(super) services: BTreeMap<&'a str, &'a ServiceSnapshot>,
    /// The ready pods of each Service.
    pub(super) endpoints: BTreeMap<&'a str, Pods<'a>>,
    /// The pods of each PodDisruptionBudget.
    pub(super) budgets: BTreeMap<&'a str, Pods<'a>>,
    pub(super) dependents: Vec<Dependent>,
    /// The positions in `dependents` of everything that needs a Service.
    needs: BTreeMap<String, BTreeSet<usize>>,
    /// The first control plane component that stops with each indispensable machine.
    pub(super) essential: BTreeMap<String, Component>,
    /// The room on each node, by node set and pod priority.
    room: BTreeMap<(&'a str, i32), Vec<Room<'a>>>,
}

/// The resources that a pod could get on a node.
pub(super) struct Room<'a> {
    pub(super) node: &'a str,
    pub(super) free: Resources,
    /// Includes the requests of all pods with a lower priority.
    pub(super) with_preemption: Resources,
}

impl<'a> Index<'a> {
    /// `findings` are those about the control plane.
    pub(super) fn new(snapshot: &'a Snapshot, findings: &[Prediction]) -> Self {
        let services = snapshot.services.iter();
        let mut index = Self {
            snapshot,
            grace_seconds: grace_seconds(snapshot),
            workloads: BTreeMap::new(),
            on_node: BTreeMap::new(),
            services: services.map(|it| (it.name.as_str(), it)).collect(),
            endpoints: BTreeMap::new(),
            budgets: BTreeMap::new(),
            dependents: Vec::new(),
            needs: BTreeMap::new(),
            essential: essential_machines(findings),
            room: BTreeMap::new(),
        };
        for pod in snapshot.pods.iter().filter(|pod| !pod.terminating) {
            index.add_pod(pod);
        }
        index.add_dependents();
        index.add_room();
        index
    }

    fn add_pod(&mut self, pod: &'a PodSnapshot) {
        self.on_node.entry(&pod.node).or_default().push(pod);
        for budget in &pod.budgets {
            self.budgets.entry(budget).or_default().push(pod);
        }
        if pod.ready {
            for service in &pod.services {
                self.endpoints.entry(service).or_default().push(pod);
            }
        }
        let Some(owner) = &pod.owner else { return };
        let workload = self.workloads.entry(owner).or_insert_with(|| Workload {
            owner,
            ready: Vec::new(),
            unready: Vec::new(),
            services: BTreeSet::new(),
        });
        workload
            .services
            .extend(pod.services.iter().map(String::as_str));
        if pod.ready {
            workload.ready.push(pod);
        } else {
            workload.unready.push(pod);
        }
    }

    fn add_dependents(&mut self) {
        let snapshot = self.snapshot;
        let sites = snapshot.user_sites();
        for routes in sites.chunk_by(|one, other| one.entry == other.entry) {
            // Routes to the same backends fail together, so the first one represents them all.
            let mut seen = BTreeSet::new();
            for route in routes.iter().filter(|route| seen.insert(&route.backends)) {
                self.dependents.push(Self::site(route, &routes[0]));
            }
        }

        let dns = self.endpoints.keys().filter(|service| is_dns(service));
        // Monitoring adds Services with similar names, which have no cluster IP.
        let dns = dns.filter(|name| {
            self.services
                .get(*name)
                .is_none_or(|it| !it.address.is_empty())
        });
        let dns = Vec::from_iter(dns.map(ToString::to_string));
        let webhooks = snapshot.pod_webhooks.iter();
        let webhooks = Vec::from_iter(webhooks.filter_map(|it| snapshot.webhooks.get(it)).cloned());
        for (target, services) in [
            (Target::Api, Vec::new()),
            (Target::Dns, dns),
            (Target::PodCreation, webhooks),
        ] {
            let paths = services.into_iter().map(|service| Path {
                hops: vec![vec![service]],
                local_front: None,
            });
            self.dependents.push(Dependent {
                target,
                paths: paths.collect(),
                is_node_port: false,
            });
        }
        for (position, dependent) in self.dependents.iter().enumerate() {
            for service in dependent.paths.iter().flat_map(|it| &it.hops).flatten() {
                self.needs
                    .entry(service.clone())
                    .or_default()
                    .insert(position);
            }
        }
    }

    /// `first` is the first route of the site's entry point, which probes use by default.
    fn site(site: &Site, first: &Site) -> Dependent {
        let is_external = matches!(site.address, SiteAddress::External(_));
        let controller = site.controller.iter().map(|name| vec![name.clone()]);
        let front = site.front().filter(|_| is_external && site.is_local);
        Dependent {
            target: Target::Site {
                name: site.to_string(),
                entry: site.entry.clone(),
                scheme: site.scheme,
                host: site.host_header().filter(|_| site.host != first.host),
                path: site.path.clone(),
            },
            paths: vec![Path {
                hops: controller.chain([site.backends.clone()]).collect(),
                local_front: front.map(str::to_owned),
            }],
            is_node_port: site.entry.kind == EntryKind::Service && !is_external,
        }
    }

    fn add_room(&mut self) {
        let snapshot = self.snapshot;
        let nodes = snapshot.nodes.iter();
        let allocatable = BTreeMap::from_iter(nodes.map(|node| (&node.name, node.allocatable)));
        let unlimited = Resources {
            cpu: u64::MAX,
            memory: u64::MAX,
            pods: u64::MAX,
        };
        for pod in &snapshot.pods {
            let key = pod.eligible_nodes.as_ref();
            let Some((key, nodes)) = key.and_then(|key| snapshot.node_sets.get_key_value(key))
            else {
                continue;
            };
            let left = |node: &'a String| {
                let pods = self.on_node.get(node.as_str()).into_iter().flatten();
                let used = pods.clone().map(|other| other.requests).sum();
                let staying = pods.filter(|other| other.priority >= pod.priority);
                let kept = staying.map(|other| other.requests).sum();
                let total = allocatable
                    .get(node)
                    .copied()
                    .flatten()
                    .unwrap_or(unlimited);
                Room {
                    node,
                    free: total.combine(used, u64::saturating_sub),
                    with_preemption: total.combine(kept, u64::saturating_sub),
                }
            };
            let entry = self.room.entry((key, pod.priority));
            entry.or_insert_with(|| nodes.iter().map(left).collect());
        }
    }

    /// Returns the nodes that are eligible for a pod, or `None` if they are unknown.
    pub(super) fn room(&self, pod: &'a PodSnapshot) -> Option<&[Room<'a>]> {
        let key = (pod.eligible_nodes.as_deref()?, pod.priority);
        self.room.get(&key).map(Vec::as_slice)
    }

    /// Returns the sites and cluster services that need any of `services`.
    pub(super) fn dependents_of<'s>(
        &self,
        services: impl IntoIterator<Item = &'s str>,
    ) -> impl Iterator<Item = &Dependent> {
        let needs = services.into_iter().filter_map(|name| self.needs.get(name));
        let positions = BTreeSet::from_iter(needs.flatten().copied());
        positions.into_iter().map(|it| &self.dependents[it])
    }
}

fn essential_machines(findings: &[Prediction]) -> BTreeMap<String, Component> {
    let mut essential: BTreeMap<String, Component> = BTreeMap::new();
    for finding in findings {
        if finding.severity == Severity::Critical
            && finding.trigger == Trigger::Fails
            && matches!(finding.rule, Rule::Quorum | Rule::SingleInstance)
            && let Some(component) = finding.subject.component()
        {
            for machine in &finding.machines {
                let first = essential.entry(machine.clone()).or_insert(component);
                *first = component.min(*first);
            }
        }
    }
    essential
}

pub(crate) fn is_dns(service: &str) -> bool {
    let is_usual = service.ends_with("/kube-dns") || service.ends_with("coredns");
    service.starts_with("kube-system/") && is_usual || service == "openshift-dns/dns-default"
}
