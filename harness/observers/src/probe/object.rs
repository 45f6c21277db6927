//! Reads objects of any kind, by the names that kubectl has for it.

use futures::future::join_all;
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{APIResource, APIResourceList};
use kube::api::ListParams;
use kube::core::{ApiResource, DynamicObject};
use kube::{Api, Client};
use quorate_model::{Obstacle, Unknown};

use super::answer::ask;

/// A kind of object that the API serves.
#[derive(Debug, Clone)]
pub struct Kind {
    /// Its group, version and names.
    pub resource: ApiResource,
    is_namespaced: bool,
}

/// Which objects of a kind are meant.
#[derive(Debug, Clone)]
pub enum ObjectSelector {
    /// The one with this name.
    Named(String),
    /// Those that a label selector matches.
    Labeled(String),
}

impl Kind {
    /// Finds the kind `NAME` or `NAME.GROUP`. The name can be plural, singular or short.
    pub async fn discover(client: &Client, word: &str) -> Result<Self, Unknown> {
        Self::only(word, Self::all_named(client, word).await?)
    }

    /// The same for a kind that the API has stopped serving. It may have a new version or group, or be gone.
    pub async fn rediscover(client: &Client, word: &str) -> Result<Option<Self>, Unknown> {
        let found = Self::all_named(client, word).await?;
        (!found.is_empty())
            .then(|| Self::only(word, found))
            .transpose()
    }

    async fn all_named(client: &Client, word: &str) -> Result<Vec<Self>, Unknown> {
        let (name, group) = word.split_once('.').unwrap_or((word, ""));
        if group.is_empty()
            && let Some(kind) = Self::among(&ask(client.list_core_api_resources("v1")).await?, name)
        {
            return Ok(vec![kind]);
        }
        let groups = ask(client.list_api_groups()).await?.groups;
        let meant = groups
            .iter()
            .filter(|it| group.is_empty() || it.name == group);
        // The API lists the preferred version of a group first.
        let versions = meant.flat_map(|group| &group.versions);
        let lists = versions.map(|it| ask(client.list_api_group_resources(&it.group_version)));
        let lists = join_all(lists).await;
        let served = lists.iter().flatten();
        let mut found: Vec<Self> = served.filter_map(|it| Self::among(it, name)).collect();
        found.dedup_by(|one, other| one.resource.group == other.resource.group);
        match lists.into_iter().find_map(Result::err) {
            Some(unknown) if found.is_empty() => Err(Unknown {
                reason: format!("the kind `{word}` was not found: {}", unknown.reason),
                ..unknown
            }),
            _ => Ok(found),
        }
    }

    fn among(list: &APIResourceList, name: &str) -> Option<Self> {
        let is_meant = |it: &&APIResource| {
            let mut names = [&it.name, &it.kind]
                .into_iter()
                .chain(it.short_names.iter().flatten());
            // A subresource such as `pods/status` has the same kind.
            !it.name.contains('/') && names.any(|known| known.eq_ignore_ascii_case(name))
        };
        let found = list.resources.iter().find(is_meant)?;
        let api_version = &list.group_version;
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        Some(Self {
            resource: ApiResource {
                group: group.to_owned(),
                version: version.to_owned(),
                api_version: api_version.clone(),
                kind: found.kind.clone(),
                plural: found.name.clone(),
            },
            is_namespaced: found.namespaced,
        })
    }

    /// A mistyped kind must not prove that an object is gone.
    fn only(word: &str, mut found: Vec<Self>) -> Result<Self, Unknown> {
        let full = |kind: &Self| format!("`{word}.{}`", kind.resource.group);
        let reason = match found.len() {
            0 => format!("the API has no kind `{word}`; see `kubectl api-resources`"),
            1 => return Ok(found.remove(0)),
            _ => {
                let names: Vec<_> = found.iter().map(full).collect();
                format!(
                    "several kinds are named `{word}`; write {}",
                    names.join(" or ")
                )
            }
        };
        Err(Unknown::new(Obstacle::Quorate, reason))
    }

    /// A mistyped namespace must not prove that an object is gone either.
    pub async fn require_namespace(&self, client: &Client, name: &str) -> Result<(), Unknown> {
        let namespaces = Api::<Namespace>::all(client.clone());
        if !self.is_namespaced || ask(namespaces.get_opt(name)).await?.is_some() {
            return Ok(());
        }
        let reason = format!(
            "the API has no namespace `{name}`; to wait for it or its end, check `namespace/{name}`"
        );
        Err(Unknown::new(Obstacle::Quorate, reason))
    }

    /// The objects that exist, or `None` if the API no longer serves this kind. The namespace counts only for kinds that have one.
    pub async fn read(
        &self,
        client: &Client,
        namespace: &str,
        which: &ObjectSelector,
    ) -> Result<Option<Vec<DynamicObject>>, Unknown> {
        let api: Api<DynamicObject> = if self.is_namespaced {
            Api::namespaced_with(client.clone(), namespace, &self.resource)
        } else {
            Api::all_with(client.clone(), &self.resource)
        };
        ask(async {
            let objects = match which {
                ObjectSelector::Named(name) => api.get(name).await.map(|it| vec![it]),
                ObjectSelector::Labeled(labels) => {
                    let list = api.list(&ListParams::default().labels(labels)).await;
                    list.map(|it| it.items)
                }
            };
            match objects {
                Err(kube::Error::Api(status)) if status.code == 404 => {
                    let names_object = status.details.is_some_and(|it| !it.name.is_empty());
                    Ok(names_object.then(Vec::new))
                }
                objects => objects.map(Some),
            }
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn group(name: &str) -> APIResourceList {
        let resource = |name| json!({ "name": name, "singularName": "", "kind": "Cluster", "shortNames": ["cl"], "namespaced": true, "verbs": [] });
        let resources = [resource("clusters/status"), resource("clusters")];
        let list = json!({ "groupVersion": format!("{name}/v1"), "resources": resources });
        serde_json::from_value(list).unwrap()
    }

    #[test]
    fn a_kind_has_the_names_that_kubectl_knows() {
        for name in ["cluster", "clusters", "Cluster", "cl"] {
            let kind = Kind::among(&group("cnpg.io"), name).unwrap();
            assert_eq!(kind.resource.plural, "clusters");
        }
        assert!(Kind::among(&group("cnpg.io"), "clustr").is_none());
    }

    #[test]
    fn a_kind_that_is_unknown_or_ambiguous_is_not_blamed_on_the_cluster() {
        let both = ["a.io", "b.io"].map(|name| Kind::among(&group(name), "cl").unwrap());
        for (found, reason) in [
            (Vec::new(), "the API has no kind `cl`"),
            (both.into(), "write `cl.a.io` or `cl.b.io`"),
        ] {
            let unknown = Kind::only("cl", found).unwrap_err();
            assert_eq!(unknown.obstacle, Obstacle::Quorate);
            assert!(unknown.reason.contains(reason), "{unknown:?}");
        }
    }
}
