//! The evidence about one failure, and the questions that several links ask about it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use quorate_model::event::Ready;
use quorate_model::history::{History, Periods};
use quorate_model::snapshot::{MachineSnapshot, ServiceSnapshot, Snapshot};
use quorate_model::{App, Destination, Direction, Effect, Moment, Peers, Symptom, SymptomKind};

pub(crate) struct Case<'a> {
    pub(crate) history: &'a History,
    pub(crate) snapshot: &'a Snapshot,
    symptom: Option<&'a Symptom>,
    /// The names of the symptom's subjects.
    names: BTreeSet<String>,
    /// When the failure was noticed.
    pub(crate) at: Moment,
}

impl<'a> Case<'a> {
    pub(crate) fn new(
        history: &'a History,
        snapshot: &'a Snapshot,
        symptom: Option<&'a Symptom>,
        at: Moment,
    ) -> Self {
        Self {
            history,
            snapshot,
            symptom,
            names: symptom.map(Symptom::names).unwrap_or_default(),
            at,
        }
    }

    /// Whether an outage of the platform or of an application could explain the failure.
    pub(crate) fn is_about_availability(&self) -> bool {
        use SymptomKind::{
            CommandFailed, ContainerCrashed, DataInconsistent, DataLost, NotDisrupted, Unobservable,
        };
        self.shows(&[Unobservable])
            || !self.shows(&[
                NotDisrupted,
                DataLost,
                DataInconsistent,
                ContainerCrashed,
                CommandFailed,
            ])
    }

    /// The state before the first fault. If the run has not come that far, the state now.
    pub(crate) fn before(&self) -> &'a Snapshot {
        match self.history.first_snapshot.machines.is_empty() {
            true => self.snapshot,
            false => &self.history.first_snapshot,
        }
    }

    /// Whether something has failed. Otherwise, somebody only wants to know what is broken.
    pub(crate) fn has_symptom(&self) -> bool {
        self.symptom.is_some()
    }

    /// Whether the symptom has one of these kinds. True without a symptom.
    pub(crate) fn shows(&self, kinds: &[SymptomKind]) -> bool {
        self.symptom
            .is_none_or(|symptom| kinds.iter().any(|kind| symptom.kinds.contains(kind)))
    }

    /// Whether a subject of the symptom is named like the last part of `name`, such as `web` in
    /// `deployment/shop/web`. True without a symptom.
    pub(crate) fn names(&self, name: &str) -> bool {
        let name = name.rsplit('/').next().unwrap_or(name);
        !self.has_symptom() || self.names.contains(name)
    }

    /// The clients whose requests have failed.
    pub(crate) fn clients(&self) -> impl Iterator<Item = &'a App> {
        self.symptom.into_iter().flat_map(Symptom::clients)
    }

    /// Whether the symptom is about a Service, or about a client that needs the Service.
    pub(crate) fn is_about(&self, service: &ServiceSnapshot) -> bool {
        self.names(&service.name) || self.clients().any(|client| self.needs(client, service))
    }

    fn needs(&self, client: &App, service: &ServiceSnapshot) -> bool {
        match client.probe().map(|probe| probe.to) {
            None => false,
            Some(Destination::Api) => client.is_in_pod() && service.name == "default/kubernetes",
            Some(Destination::Lookup(_)) => is_dns(service),
            Some(Destination::Http(_) | Destination::Tcp(_)) => {
                let host = client.host();
                let is_address = host.parse::<IpAddr>().is_ok() || self.machine_at(&host).is_some();
                host == service.address
                    || client
                        .port()
                        .is_some_and(|port| service.node_ports.contains(&port))
                    || is_dns(service) && client.is_in_pod() && !is_address
            }
        }
    }

    /// Whether a machine is [`lost`], or NotReady behind any partition.
    pub(crate) fn is_lost(&self, machine: &str) -> bool {
        let mut partitions = self
            .history
            .injected()
            .filter(|fault| fault.verb.partitioned_from().is_some());
        let is_cut_off = partitions
            .any(|it| it.machine == machine && it.period().contains(&self.at))
            && self.history.nodes.contains_key(machine)
            && !self.is_ready(machine);
        is_cut_off || lost(self.history, machine).overlaps(self.at, self.at)
    }

    pub(crate) fn has_booted(&self, machine: &str) -> bool {
        self.history.booted.contains_key(machine)
    }

    pub(crate) fn has_fault(&self, machine: &str) -> bool {
        let mut faults = self.history.faults_of(machine);
        faults.any(|it| it.period().contains(&self.at))
    }

    /// Whether the API reported a node as Ready when the failure was noticed.
    pub(crate) fn is_ready(&self, node: &str) -> bool {
        let mut turns = self
            .history
            .nodes
            .get(node)
            .into_iter()
            .flat_map(|it| &it.turns);
        turns
            .rfind(|(at, _)| *at <= self.at)
            .is_some_and(|(_, it)| *it == Ready::True)
    }

    /// The machines without a fault.
    pub(crate) fn survivors(&self) -> impl Iterator<Item = (&'a String, &'a MachineSnapshot)> {
        self.snapshot
            .machines
            .iter()
            .filter(|(name, _)| !self.has_fault(name))
    }

    /// The machine that the address of the API belongs to, unless that is a virtual address.
    pub(crate) fn api_machine(&self) -> Option<&'a str> {
        let (host, _) = endpoints(&self.snapshot.api).next()?;
        self.machine_at(host)
    }

    /// The machine with this address or host name.
    pub(crate) fn machine_at(&self, host: &str) -> Option<&'a str> {
        let mut machines = self.snapshot.addresses.iter();
        let found = machines
            .find(|(name, address)| *address == host || host.split('.').next() == Some(name));
        found.map(|(name, _)| name.as_str())
    }

    /// The machine that has this address, or runs the pod that has it.
    pub(crate) fn machine_behind(&self, address: &str) -> Option<&'a str> {
        let pod = || self.snapshot.pods.iter().find(|it| it.address == address);
        self.machine_at(address).or_else(|| Some(&pod()?.node))
    }

    /// A text with the names of machines instead of their addresses.
    pub(crate) fn with_names(&self, text: &str) -> String {
        let is_other = |it: char| !it.is_ascii_digit() && it != '.';
        let pieces = text.split_inclusive(is_other).map(|piece| {
            let address = piece.trim_end_matches(is_other);
            self.machine_at(address)
                .map_or(piece.to_owned(), |name| piece.replace(address, name))
        });
        pieces.collect()
    }

    /// A flag of a static pod on the survivors, as evidence.
    pub(crate) fn flag(&self, program: &str, name: &str) -> Option<String> {
        self.flag_if(program, name, |_| true)
    }

    /// The same, if the flag's value meets a condition.
    pub(crate) fn flag_if(
        &self,
        program: &str,
        name: &str,
        condition: impl Fn(&str) -> bool,
    ) -> Option<String> {
        let file = format!("{program}.yaml");
        let flag = format!("--{name}=");
        self.survivors().find_map(|(_, machine)| {
            let mut values =
                lines(machine, &file).filter_map(|line| Some(line.split_once(&flag)?.1));
            values
                .any(&condition)
                .then(|| settings(machine, &file, &[&flag]))?
        })
    }
}

/// When a machine was off, unplugged, or cut off from all others.
pub(crate) fn lost(history: &History, machine: &str) -> Periods {
    let others = history.first_snapshot.addresses.len().saturating_sub(1);
    let partitions = history.faults_of(machine).filter(|fault| {
        fault.verb.has(&Effect::Partitioned(Direction::Both))
            && matches!(&fault.verb.from, Some(Peers::Machines(peers)) if peers.len() == others)
    });
    partitions
        .map(|it| it.period())
        .chain(history.lost(machine).iter())
        .collect()
}

pub(crate) fn is_dns(service: &ServiceSnapshot) -> bool {
    service.name.starts_with("kube-system/") && service.name.ends_with("dns")
}

/// The lines of a file. `file` is the end of its path.
pub(crate) fn lines<'a>(
    machine: &'a MachineSnapshot,
    file: &str,
) -> impl Iterator<Item = &'a String> + use<'a> {
    let found = machine.files.iter().find(|(path, _)| path.ends_with(file));
    found.into_iter().flat_map(|(_, lines)| lines)
}

/// The lines of a file that have one of these phrases, as evidence. `file` is the end of its path.
pub(crate) fn settings(machine: &MachineSnapshot, file: &str, phrases: &[&str]) -> Option<String> {
    let (path, lines) = machine
        .files
        .iter()
        .find(|(path, _)| path.ends_with(file))?;
    let lines = lines
        .iter()
        .filter(|line| phrases.iter().any(|it| line.contains(it)));
    let quoted = Vec::from_iter(lines.map(|it| format!("`{it}`")));
    (!quoted.is_empty()).then(|| format!("{} in {path}", quoted.join(", ")))
}

/// Each `HOST:PORT` in a text, as its two parts.
pub(crate) fn endpoints(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let words = text.split(|it: char| !it.is_alphanumeric() && !".:-".contains(it));
    let pairs = words.filter_map(|it| it.trim_matches([':', '-']).split_once(':'));
    pairs.filter(|(_, port)| port.parse::<u16>().is_ok())
}
