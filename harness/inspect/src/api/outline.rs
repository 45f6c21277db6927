//! The few fields that `quorate check` reads of Deployments and ConfigMaps. Decoding the rest would
//! take a third of its time on a large cluster.

use std::borrow::Cow;
use std::collections::BTreeMap;

use kube::Resource;
use kube::api::{ApiResource, ObjectMeta};
use kube::core::DynamicResourceScope;
use serde::Deserialize;
use serde_json::value::RawValue;

/// A Deployment or a ConfigMap.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Outline {
    metadata: ObjectMeta,
    data: Option<Box<RawValue>>,
    spec: Option<Spec>,
}

#[derive(Debug, Deserialize)]
struct Spec {
    strategy: Option<Strategy>,
}

#[derive(Debug, Deserialize)]
struct Strategy {
    #[serde(rename = "type")]
    kind: Option<String>,
}

impl Outline {
    /// Decodes the entries of a ConfigMap.
    pub(super) fn entries(&self) -> BTreeMap<String, String> {
        let decoded = self
            .data
            .as_ref()
            .map(|data| serde_json::from_str(data.get()));
        decoded.and_then(Result::ok).unwrap_or_default()
    }

    /// Returns one entry of a ConfigMap. Decodes the entries only if it may be among them.
    pub(super) fn entry(&self, key: &str) -> Option<String> {
        self.data.as_ref().filter(|data| data.get().contains(key))?;
        self.entries().remove(key)
    }

    /// Returns the type of a Deployment's strategy.
    pub(super) fn strategy(&self) -> Option<&str> {
        self.spec.as_ref()?.strategy.as_ref()?.kind.as_deref()
    }
}

impl Resource for Outline {
    type DynamicType = ApiResource;
    type Scope = DynamicResourceScope;

    fn kind(resource: &ApiResource) -> Cow<'_, str> {
        resource.kind.as_str().into()
    }

    fn group(resource: &ApiResource) -> Cow<'_, str> {
        resource.group.as_str().into()
    }

    fn version(resource: &ApiResource) -> Cow<'_, str> {
        resource.version.as_str().into()
    }

    fn plural(resource: &ApiResource) -> Cow<'_, str> {
        resource.plural.as_str().into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}
