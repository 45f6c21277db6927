//! Completes the settings of a database client whose URL is in a Secret.

use std::net::Ipv4Addr;

use k8s_openapi::api::core::v1::Service;
use kube::{Api, Client};
use quorate_engine::failure::{Result, run_error};
use quorate_model::problem::Problem;
use quorate_model::record::Span;
use quorate_model::{Cluster, secret};
use quorate_observers::client::{Address, ClientSpec, Database, Kind};
use quorate_steps::clients::cannot_reach;

use super::secret_value;
use crate::testbed::Testbed;

/// Returns `spec` as if the scenario contained its URL.
pub(super) async fn resolve(
    testbed: &Testbed,
    api: &Client,
    spec: &ClientSpec,
    span: &Span,
) -> Result<ClientSpec> {
    let Kind::SecretUrl {
        protocol,
        url,
        sentinel,
    } = &spec.kind
    else {
        return Ok(spec.clone());
    };
    let text = secret_value::read(api, url, span).await?;
    let instead = format!(
        "write the URL as `{}` in the scenario, and add `password: {{ secret: NAME }}`",
        protocol.url_form()
    );
    let Some((mut database, mut address)) = Database::parse(*protocol, text.trim()) else {
        let problem = format!("{url} is not a URL that the client supports");
        return Err(run_error(Problem::new(problem, instead)));
    };
    database.password.iter().for_each(|it| secret::remember(it));
    database.sentinel.clone_from(sentinel);
    if let Some(full) = full_name(api, &address, &url.namespace).await {
        address = full;
    }
    // Nobody has seen this host, and it could be the user's production database.
    if !is_inside(&testbed.scenario.cluster, &address) {
        let problem = format!(
            "{url} points to {}, which is not in the cluster",
            address.host
        );
        return Err(run_error(Problem::new(problem, instead)));
    }
    let spec = ClientSpec {
        kind: Kind::Database(database),
        address: Some(address),
        ..spec.clone()
    };
    match cannot_reach(&spec, !spec.from.is_empty(), &testbed.scenario.scope) {
        Some((problem, fix)) => Err(run_error(Problem::new(problem, fix))),
        None => Ok(spec),
    }
}

/// Returns the full form of a short name, such as `db` or `db.shop`, that a pod in `namespace`
/// resolves to a Service or to one of its pods.
async fn full_name(api: &Client, address: &Address, namespace: &str) -> Option<Address> {
    for full in full_names(address, namespace) {
        if let Some((namespace, name)) = full.service().or(full.service_of_pod())
            && (Api::<Service>::namespaced(api.clone(), namespace)
                .get(name)
                .await)
                .is_ok()
        {
            return Some(full);
        }
    }
    None
}

/// Returns the names that a pod's resolver tries for `address`, in order.
fn full_names(address: &Address, namespace: &str) -> [Address; 2] {
    let Address { host, port } = address;
    [format!("{host}.{namespace}.svc"), format!("{host}.svc")]
        .map(|host| Address { host, port: *port })
}

/// Returns true if the address is that of a Service or a machine, or is in the cluster's network.
pub(super) fn is_inside(cluster: &Cluster, address: &Address) -> bool {
    let is_in_network = |ip: Ipv4Addr| cluster.disposable && cluster.network.contains(&ip);
    address.is_in_cluster()
        || cluster.address_of(&address.host).is_some()
        || address.host.parse().is_ok_and(is_in_network)
}
