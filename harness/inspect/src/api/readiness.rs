//! Finds the paths that kubelet requests from the pods behind each Service. An application's owner
//! has thereby declared them safe to request over and over.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, Pod, Service, ServicePort};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt;
use quorate_model::snapshot::Snapshot;
use quorate_remote::access::decode_object;
use serde_json::{Value, json};

use super::proxies::{is_proxy, selects};
use super::{ApiError, ApiServers, full_name};

/// What is needed of a pod.
struct Server {
    namespace: Option<String>,
    labels: BTreeMap<String, String>,
    /// The number and the name of each port that has an HTTP readiness probe, with its path.
    paths: Vec<(IntOrString, String)>,
}

/// Sets the readiness path of each Service port in `snapshot` that has one.
///
/// # Errors
/// Fails if the Services or the pods cannot be listed.
pub async fn read_readiness_paths(
    api: &ApiServers,
    snapshot: &mut Snapshot,
) -> Result<(), ApiError> {
    let (services, servers) = tokio::try_join!(
        api.list::<Service>(""),
        api.list_reduced("status.phase=Running", |pod| server(&pod))
    )?;
    add(snapshot, &services, &servers);
    Ok(())
}

/// Like [`read_readiness_paths`], for the pod templates of objects that are not installed yet.
pub(super) fn add_planned(snapshot: &mut Snapshot, services: &[Service], objects: &[Value]) {
    let servers = objects.iter().filter_map(|object| {
        let own = (object["kind"] == "Pod").then_some(object);
        let pod = own.or(object.pointer("/spec/template"))?;
        let metadata = json!({
            "namespace": object["metadata"]["namespace"],
            "labels": pod["metadata"]["labels"],
        });
        let pod = decode_object(&json!({ "metadata": metadata, "spec": pod["spec"] }));
        Some(server(&pod.ok()?))
    });
    add(snapshot, services, &Vec::from_iter(servers));
}

fn add(snapshot: &mut Snapshot, services: &[Service], servers: &[Server]) {
    let services = BTreeMap::from_iter(services.iter().map(|it| (full_name(it), it)));
    for known in &mut snapshot.services {
        let Some(service) = services.get(known.name.as_str()) else {
            continue;
        };
        let mut selected = Vec::from_iter(servers);
        selected.retain(|it| {
            it.namespace == service.metadata.namespace && selects(service, &it.labels)
        });
        for port in service.spec.iter().flat_map(|it| &it.ports).flatten() {
            let mut ports = known.ports.iter_mut();
            if let Some(known) =
                ports.find(|it| it.name == port.name && i32::from(it.port) == port.port)
            {
                known.readiness_path = common_path(port, &selected);
            }
        }
    }
}

/// A request may reach any of the pods, so all of them must declare the same path.
fn common_path(port: &ServicePort, servers: &[&Server]) -> Option<String> {
    let target = port.target_port.clone();
    let target = target.unwrap_or(IntOrString::Int(port.port));
    let mut paths = servers.iter().map(|server| {
        let (_, path) = server.paths.iter().find(|(port, _)| *port == target)?;
        Some(path)
    });
    let first = paths.next()??;
    paths.all(|path| path == Some(first)).then(|| first.clone())
}

fn server(pod: &Pod) -> Server {
    // A proxy answers its readiness probe by itself.
    let spec = pod.spec.iter().filter(|_| !is_proxy(pod));
    let containers = spec.flat_map(|spec| &spec.containers);
    Server {
        namespace: pod.namespace(),
        labels: pod.labels().clone(),
        paths: containers.filter_map(paths).flatten().collect(),
    }
}

fn paths(container: &Container) -> Option<Vec<(IntOrString, String)>> {
    let get = container.readiness_probe.as_ref()?.http_get.as_ref()?;
    let path = get.path.as_deref().unwrap_or_default();
    // A query may hold a secret, which would appear in reports.
    if get.host.is_some() || path.contains('?') {
        return None;
    }
    let mut ports = vec![get.port.clone()];
    for declared in container.ports.iter().flatten() {
        let mut names = vec![IntOrString::Int(declared.container_port)];
        names.extend(declared.name.clone().map(IntOrString::String));
        if names.contains(&get.port) {
            ports = names;
        }
    }
    let path = format!("/{}", path.trim_start_matches('/'));
    Some(ports.into_iter().map(|port| (port, path.clone())).collect())
}
