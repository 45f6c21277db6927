//! Finds the pods that have started with an older ConfigMap, Secret or template. Most programs read their
//! configuration only once, and with `OnDelete` a controller keeps its pods. A run would test the old one.

use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::api::{ApiResource, DynamicObject, ListParams};
use kube::{Api, Client, Resource, ResourceExt};
use quorate_model::Object;
use serde_json::{Value, json};

use crate::workload::objects;

/// The ConfigMaps, Secrets and pod templates of a workload, and the pods that run meanwhile.
pub(super) struct Configuration {
    contents: Vec<(Object, Option<Value>)>,
    /// The data of all ConfigMaps and Secrets, because a command of the workload may change any of them.
    all_data: Vec<(Object, Option<Value>)>,
    pods: Vec<Pod>,
}

impl Configuration {
    pub(super) async fn read(client: &Client, workload: &[Object]) -> kube::Result<Self> {
        let mut contents = Vec::new();
        for object in workload {
            let content: fn(DynamicObject) -> Value = match object.kind.as_str() {
                "ConfigMap" | "Secret" => |it| it.data,
                "DaemonSet" | "StatefulSet" => |it| it.data["spec"]["template"].clone(),
                _ => continue,
            };
            contents.push((
                object.clone(),
                objects::get(client, object).await?.map(content),
            ));
        }
        let all_data = [
            data::<ConfigMap>(client).await?,
            data::<Secret>(client).await?,
        ]
        .concat();
        let running = ListParams::default().fields("status.phase=Running");
        let pods = Api::all(client.clone()).list(&running).await?.items;
        Ok(Self {
            contents,
            all_data,
            pods,
        })
    }

    /// Its pods may have started with other contents, so all objects of the workload will count as changed.
    pub(super) fn distrust(&mut self) {
        self.contents.clear();
    }

    /// Those of its pods that use an object which has changed since.
    pub(super) async fn outdated_pods(
        mut self,
        client: &Client,
        workload: &[Object],
    ) -> kube::Result<Vec<Pod>> {
        let mut now = Self::read(client, workload).await?;
        now.contents.retain(|it| !self.contents.contains(it));
        now.all_data.retain(|it| !self.all_data.contains(it));
        let changed = [now.contents, now.all_data].concat();
        self.pods.retain(|pod| {
            let mut nearby = changed
                .iter()
                .filter(|(it, _)| pod.namespace().as_ref() == Some(&it.namespace));
            nearby.any(|(object, _)| is_owner(object, pod) || refers_to(&json!(pod.spec), object))
        });
        Ok(self.pods)
    }
}

/// All objects of a kind, each without its metadata.
async fn data<K: Resource<DynamicType = ()>>(
    client: &Client,
) -> kube::Result<Vec<(Object, Option<Value>)>> {
    let kind = ApiResource::erase::<K>(&());
    let api = Api::<DynamicObject>::all_with(client.clone(), &kind);
    let all = api.list(&ListParams::default()).await?.into_iter();
    let each = all.map(|it| {
        let namespace = it.namespace().unwrap_or_default();
        (
            Object::core(&kind.kind, &namespace, &it.name_any()),
            Some(it.data),
        )
    });
    Ok(each.collect())
}

fn is_owner(object: &Object, pod: &Pod) -> bool {
    let mut owners = pod.owner_references().iter();
    owners.any(|it| it.kind == object.kind && it.name == object.name)
}

/// Volumes and variables refer to a ConfigMap with `configMap`, `configMapRef` or `configMapKeyRef`,
/// and likewise to a Secret.
fn refers_to(spec: &Value, object: &Object) -> bool {
    match spec {
        Value::Array(items) => items.iter().any(|it| refers_to(it, object)),
        Value::Object(fields) => fields.iter().any(|(key, value)| {
            let names_it = value["name"] == object.name || value["secretName"] == object.name;
            names_it && key.to_lowercase().starts_with(&object.kind.to_lowercase())
                || refers_to(value, object)
        }),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_uses_a_secret_through_a_volume_or_a_variable() {
        for (spec, uses) in [
            (
                json!({ "volumes": [{ "secret": { "secretName": "db" } }] }),
                true,
            ),
            (
                json!({ "containers": [{ "envFrom": [{ "secretRef": { "name": "db" } }] }] }),
                true,
            ),
            (
                json!({ "volumes": [{ "name": "db", "configMap": { "name": "db" } }] }),
                false,
            ),
        ] {
            assert_eq!(
                refers_to(&spec, &Object::core("Secret", "shop", "db")),
                uses,
                "{spec}"
            );
        }
    }
}
