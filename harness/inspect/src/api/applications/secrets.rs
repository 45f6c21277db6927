//! Infers the database behind an address that a pod takes from a Secret, without reading the Secret.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use quorate_model::Owner;
use quorate_model::snapshot::{
    Dependency, Evidence, STORE_PROTOCOLS, ServiceSnapshot, Snapshot, Storage, StoreProtocol,
    Unchecked,
};
use quorate_model::text::abbreviated;

use crate::api::Objects;
use crate::api::mentions::words;
use crate::api::settings::{SecretUse, Settings};

/// The words with which a variable names a kind of server, but no protocol.
const STORAGE_WORDS: [(Storage, &[&str]); 3] = [
    (Storage::Cache, &["cache"]),
    (Storage::Queue, &["broker", "queue"]),
    (
        Storage::Database,
        &["database", "datasource", "db", "jdbc", "sql"],
    ),
];
/// The last words in the names of Services that lead to read-only replicas.
const READER_WORDS: [&str; 6] = ["r", "read", "repl", "replica", "replicas", "ro"];

/// A workload that serves the protocol of a database or broker.
struct Store<'a> {
    /// The Service that clients most likely use.
    service: &'a ServiceSnapshot,
    protocol: &'static StoreProtocol,
    settings: &'a Settings,
}

pub(super) fn infer_calls(objects: &Objects, snapshot: &mut Snapshot) {
    let services: HashMap<_, _> = snapshot.services.iter().map(|it| (&it.name, it)).collect();
    let pods = || objects.pods.iter().zip(&snapshot.pods);
    let mut stores: HashMap<&str, BTreeMap<&Owner, Store<'_>>> = HashMap::new();
    for (record, pod) in pods() {
        let Some(owner) = &pod.owner else { continue };
        for &service in pod.services.iter().filter_map(|name| services.get(name)) {
            let is_reader = service
                .name
                .rsplit('-')
                .next()
                .is_some_and(|it| READER_WORDS.contains(&it));
            let Some(protocol) = service.store_protocol().filter(|_| !is_reader) else {
                continue;
            };
            let nearby = stores.entry(&owner.namespace).or_default();
            let rank =
                |it: &ServiceSnapshot| (it.address.is_none(), it.endpoints.len(), it.name.len());
            if nearby
                .get(owner)
                .is_none_or(|known| rank(service) < rank(known.service))
            {
                let settings = &record.settings;
                nearby.insert(
                    owner,
                    Store {
                        service,
                        protocol,
                        settings,
                    },
                );
            }
        }
    }

    let known = snapshot.dependencies.iter();
    let mut known: HashSet<_> = known.map(|call| (&call.workload, &call.service)).collect();
    let mut calls = Vec::new();
    let mut unseen = BTreeSet::new();
    let mut with_files = BTreeSet::new();
    let mut visited = HashSet::new();
    for (record, pod) in pods() {
        let Some(owner) = pod.owner.as_ref().filter(|owner| visited.insert(*owner)) else {
            continue;
        };
        let nearby = stores.get(owner.namespace.as_str());
        if nearby.is_some_and(|all| all.contains_key(owner)) {
            continue;
        }
        // The annotation is the answer to the note.
        let is_declared =
            (record.settings.calls.iter()).any(|(.., evidence)| *evidence == Evidence::Declared);
        if !is_declared && !pod.services.is_empty() && record.settings.mounts_secret {
            with_files.insert(owner.qualified_name());
        }
        for secret in record
            .settings
            .secrets
            .iter()
            .filter(|it| it.may_hold_address)
        {
            let Some((store, evidence)) = nearby.and_then(|all| store_behind(secret, all)) else {
                if !is_declared {
                    let place = secret.variable.as_deref().unwrap_or("envFrom");
                    unseen.insert(format!("{} (`{place}`)", owner.qualified_name()));
                }
                continue;
            };
            let service = &store.service.name;
            if !record.settings.dismissed.contains(service) && known.insert((owner, service)) {
                calls.push(Dependency {
                    workload: owner.clone(),
                    service: service.clone(),
                    evidence,
                });
            }
        }
    }
    snapshot.dependencies.extend(calls);
    for (names, source) in [(unseen, "Secrets"), (with_files, "mounted Secrets")] {
        if !names.is_empty() {
            let names = abbreviated(&Vec::from_iter(names));
            snapshot.unknown.push(Unchecked::new(
                format!("the addresses that {names} may take from {source}"),
                "list the Services in the annotation `quorate/needs`",
            ));
        }
    }
}

/// Returns the store of the namespace that an address must belong to, if only one fits.
fn store_behind<'a>(
    secret: &SecretUse,
    stores: &'a BTreeMap<&Owner, Store<'_>>,
) -> Option<(&'a Store<'a>, Evidence)> {
    let mut fitting = Vec::from_iter(stores);
    if let Some(variable) = &secret.variable {
        fitting.retain(|(_, store)| fits(variable, store.protocol));
        if let [(_, store)] = fitting[..] {
            return Some((store, Evidence::SecretVariable(variable.clone())));
        }
    }
    fitting.retain(|(owner, store)| {
        store
            .settings
            .secrets
            .iter()
            .any(|it| it.name == secret.name)
            || format!("{}-", secret.name).starts_with(&format!("{}-", owner.name))
    });
    match fitting[..] {
        [(_, store)] => Some((store, Evidence::SharedSecret(secret.name.clone()))),
        _ => None,
    }
}

/// Returns whether a variable's name, such as `PGHOST` or `DATABASE_URL`, suits a protocol.
fn fits(variable: &str, protocol: &StoreProtocol) -> bool {
    let words = Vec::from_iter(words(variable));
    let is_named = |it: &&StoreProtocol| {
        words
            .iter()
            .any(|word| it.names.iter().any(|name| word.starts_with(name)))
    };
    if let Some(named) = STORE_PROTOCOLS.iter().find(is_named) {
        return named == protocol;
    }
    let mut kinds = STORAGE_WORDS.iter();
    let kind = kinds.find(|(_, names)| words.iter().any(|word| names.contains(&word.as_str())));
    kind.is_some_and(|(storage, _)| *storage == protocol.storage)
}
