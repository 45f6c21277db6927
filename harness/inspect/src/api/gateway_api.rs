//! The fields of Gateway API objects that the request path needs.
//!
//! Source: <https://gateway-api.sigs.k8s.io/reference/spec/>

use k8s_openapi::{Metadata, NamespaceResourceScope, Resource};
use kube::api::ObjectMeta;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// The `spec` of one Gateway API kind.
pub(super) trait Spec {
    const KIND: &str;
    const PLURAL: &str;
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Object<S> {
    metadata: ObjectMeta,
    pub(super) spec: S,
    #[serde(default)]
    pub(super) status: Status,
}

pub(super) type Gateway = Object<GatewaySpec>;
pub(super) type ListenerSet = Object<ListenerSetSpec>;
pub(super) type HttpRoute = Object<HttpRouteSpec>;

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Status {
    pub(super) addresses: Vec<TypedValue>,
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct TypedValue {
    pub(super) value: String,
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct GatewaySpec {
    pub(super) listeners: Vec<Listener>,
}

/// Listeners that are added to a Gateway by another object.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ListenerSetSpec {
    pub(super) parent_ref: Reference,
    pub(super) listeners: Vec<Listener>,
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Listener {
    pub(super) name: String,
    pub(super) hostname: Option<String>,
    pub(super) port: u16,
    pub(super) protocol: String,
}

impl Listener {
    pub(super) fn is_https(&self) -> bool {
        self.protocol == "HTTPS"
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct HttpRouteSpec {
    pub(super) parent_refs: Vec<Reference>,
    pub(super) hostnames: Vec<String>,
    pub(super) rules: Vec<Rule>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Rule {
    pub(super) matches: Vec<Match>,
    pub(super) backend_refs: Vec<Reference>,
    pub(super) filters: Vec<Filter>,
    pub(super) retry: Option<IgnoredAny>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Filter {
    pub(super) external_auth: Option<ExternalAuth>,
    url_rewrite: Option<UrlRewrite>,
    extension_ref: Option<IgnoredAny>,
}

impl Filter {
    /// An extension can do anything.
    pub(super) fn may_rewrite_path(&self) -> bool {
        self.extension_ref.is_some() || self.url_rewrite.iter().any(|it| it.path.is_some())
    }
}

#[derive(Debug, Clone, Deserialize)]
struct UrlRewrite {
    path: Option<IgnoredAny>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExternalAuth {
    pub(super) backend_ref: Reference,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Match {
    pub(super) path: Comparison,
    pub(super) method: Option<String>,
    pub(super) headers: Vec<Comparison>,
    pub(super) query_params: Vec<Comparison>,
}

/// The match of a path, a header or a query parameter. A path has no name.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(super) struct Comparison {
    #[serde(rename = "type")]
    pub(super) kind: Option<String>,
    pub(super) name: String,
    pub(super) value: Option<String>,
}

/// A reference to a route's parent or backend.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Reference {
    group: Option<String>,
    kind: Option<String>,
    namespace: Option<String>,
    name: String,
    pub(super) section_name: Option<String>,
    pub(super) port: Option<u16>,
    pub(super) weight: Option<u32>,
    #[serde(default)]
    pub(super) filters: Vec<Filter>,
}

impl Reference {
    /// Returns the kind of a parent.
    pub(super) fn parent_kind(&self) -> &str {
        self.kind.as_deref().unwrap_or(GatewaySpec::KIND)
    }

    /// Returns the kind and name of a backend, unless it is an ordinary Service.
    pub(super) fn foreign_backend(&self) -> Option<String> {
        let kind = self.kind.as_deref().unwrap_or("Service");
        let is_core = matches!(self.group.as_deref(), None | Some("" | "core"));
        (kind != "Service" || !is_core).then(|| format!("{kind} {}", self.name))
    }

    /// Returns `NAMESPACE/NAME`, given the namespace of the route.
    pub(super) fn full_name(&self, namespace: &str) -> String {
        let namespace = self.namespace.as_deref().unwrap_or(namespace);
        format!("{namespace}/{}", self.name)
    }
}

impl Spec for GatewaySpec {
    const KIND: &str = "Gateway";
    const PLURAL: &str = "gateways";
}

impl Spec for ListenerSetSpec {
    const KIND: &str = "ListenerSet";
    const PLURAL: &str = "listenersets";
}

impl Spec for HttpRouteSpec {
    const KIND: &str = "HTTPRoute";
    const PLURAL: &str = "httproutes";
}

impl<S: Spec> Resource for Object<S> {
    const API_VERSION: &'static str = "gateway.networking.k8s.io/v1";
    const GROUP: &'static str = "gateway.networking.k8s.io";
    const VERSION: &'static str = "v1";
    const KIND: &'static str = S::KIND;
    const URL_PATH_SEGMENT: &'static str = S::PLURAL;
    type Scope = NamespaceResourceScope;
}

impl<S: Spec> Metadata for Object<S> {
    type Ty = ObjectMeta;

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}
