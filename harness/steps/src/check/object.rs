//! Whether objects of any kind have a condition or a value, exist, or are gone.

use std::sync::OnceLock;

use async_trait::async_trait;
use kube::ResourceExt;
use kube::core::DynamicObject;
use quorate_model::{DEFAULT_NAMESPACE, Doubt, Judgement};
use quorate_observe::probe::object::{Kind, Which};
use quorate_syntax::table::{Field, text_schema};
use quorate_syntax::{Problems, name, selector};
use serde_json::{Value as Json, json};

use super::definition::{CheckSpec, Definition, TestContext, Tested};
use super::key::{CheckFields, Key};
use super::statement::Check;
use super::wanted::Wanted;
use crate::written;

pub(super) static KEY: Key = Key {
    fields: &[
        Field::required(
            "object: deployment/web",
            "[Object](#objects) of any kind, as kubectl names it: `KIND/NAME`. Or all with some labels: `pods app=db`",
            text_schema,
        ),
        Field::required(
            "has: condition=Available",
            "As for `kubectl wait --for`: `condition=NAME`, `condition=NAME=False`, `jsonpath={PATH}`, `jsonpath={PATH}=VALUE`, `create` or `delete`",
            text_schema,
        ),
        Field::optional(
            "namespace: shop",
            "Namespace of the object. Default: `default`",
            name::label_schema,
        ),
    ],
    decode,
};

fn decode(given: &CheckFields<'_>, problems: &mut Problems) -> Option<Check> {
    let object = given.read("object", problems, |node, problems| {
        let fix = "write `KIND/NAME`, such as `deployment/web`, or a kind and labels, such as `pods app=db`; a namespace goes into `namespace`";
        node.parse("an object", fix, problems, parse)
    });
    let wanted = given.read("has", problems, |node, problems| {
        let fix = "write `condition=Ready`, `condition=Ready=False`, `\"jsonpath={.status.phase}=Running\"`, `create` or `delete`";
        node.parse("something to wait for", fix, problems, Wanted::parse)
    });
    let namespace = given.read("namespace", problems, |node, problems| {
        name::decode_label(node, "a namespace", problems)
    });
    let (kind, which) = object?;
    Some(Check::new(ObjectHas {
        kind,
        which,
        namespace: namespace.unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned()),
        wanted: wanted?,
        discovered: OnceLock::new(),
    }))
}

/// Reads `KIND/NAME` or `KIND SELECTOR`.
fn parse(text: &str) -> Option<(String, Which)> {
    let (kind, rest) = text.split_at(text.find(['/', ' '])?);
    // Some kinds allow more than domain names, as in `clusterrole/system:node`.
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-.:_@".contains(letter);
    let is_name =
        |name: &&str| name.starts_with(char::is_alphanumeric) && name.chars().all(is_plain);
    let which = match rest.strip_prefix('/') {
        Some(name) => Which::Named(Some(name).filter(is_name)?.to_owned()),
        None => Which::Labeled(
            Some(rest.trim())
                .filter(|it| selector::is_selector(it))?
                .to_owned(),
        ),
    };
    let kind = kind.to_lowercase();
    kind.split('.').all(name::is_label).then_some((kind, which))
}

/// An object, or all with some labels, have what is wanted.
#[derive(Debug)]
struct ObjectHas {
    kind: String,
    which: Which,
    namespace: String,
    wanted: Wanted,
    /// Discovery takes dozens of requests, so it is not repeated once it has found the kind.
    discovered: OnceLock<Kind>,
}

#[async_trait(?Send)]
impl Definition for ObjectHas {
    fn spec(&self) -> CheckSpec<'_> {
        CheckSpec {
            is_tested: true,
            ..CheckSpec::new(format!("{} {}", self.subject(), self.wanted))
        }
    }

    async fn test(&self, context: &TestContext<'_>) -> Tested {
        let judged = self.look(context).await;
        (judged.unwrap_or_else(Judgement::Unknown), Json::Null)
    }
}

impl ObjectHas {
    fn subject(&self) -> String {
        let kind = &self.kind;
        let subject = match &self.which {
            Which::Named(name) => format!("{kind}/{name}"),
            Which::Labeled(labels) => format!("{kind} {labels}"),
        };
        match self.namespace.as_str() {
            DEFAULT_NAMESPACE => subject,
            namespace => format!("{subject} in {namespace}"),
        }
    }

    async fn look(&self, context: &TestContext<'_>) -> Result<Judgement, Doubt> {
        let client = context.observers.balancer();
        let kind = match self.discovered.get() {
            Some(kind) => kind,
            None => {
                let kind = Kind::discover(client, &self.kind).await?;
                self.discovered.get_or_init(|| kind)
            }
        };
        let objects = kind.read(client, &self.namespace, &self.which).await?;
        if objects.is_empty() {
            kind.require_namespace(client, &self.namespace).await?;
        }
        Ok(self.judge_all(&objects, kind.resource.kind == "Secret"))
    }

    fn judge_all(&self, objects: &[DynamicObject], are_secret: bool) -> Judgement {
        if objects.is_empty() && self.wanted != Wanted::Delete {
            return Judgement::False(format!("the API has no {}", self.subject()));
        }
        Judgement::all(objects.iter().map(|object| {
            let name = format!("{}/{}", self.kind, object.name_any());
            self.wanted.judge(&name, &json!(object), are_secret)
        }))
    }
}

impl written::Check {
    /// An object in the `default` namespace, or one without a namespace, has a condition or a
    /// value, exists or is gone. `object` is `KIND/NAME`, or a kind and labels: `pods app=db`.
    /// `has` is what `kubectl wait --for` takes.
    ///
    /// YAML: `{ object: deployment/web, has: condition=Available }`
    pub fn object(object: impl Into<String>, has: impl Into<String>) -> Self {
        Self(json!({ "object": object.into(), "has": has.into() }))
    }

    /// Like [`object`](Self::object), in this namespace.
    ///
    /// YAML: `{ object: pods app=db, namespace: shop, has: delete }`
    pub fn object_in(
        namespace: impl Into<String>,
        object: impl Into<String>,
        has: impl Into<String>,
    ) -> Self {
        Self(json!({ "object": object.into(), "namespace": namespace.into(), "has": has.into() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::written::tests::assert_documented;

    #[test]
    fn no_object_at_all_has_nothing_but_is_gone() {
        for (wanted, problem) in [
            ("delete", None),
            ("create", Some("the API has no pods app=db in shop")),
            (
                "condition=Ready",
                Some("the API has no pods app=db in shop"),
            ),
        ] {
            let (kind, which) = parse("pods app=db").unwrap();
            let check = ObjectHas {
                kind,
                which,
                namespace: "shop".to_owned(),
                wanted: Wanted::parse(wanted).unwrap(),
                discovered: OnceLock::new(),
            };
            let expected = Judgement::unless(problem.map(str::to_owned));
            assert_eq!(check.judge_all(&[], false), expected);
        }
    }

    #[test]
    fn constructors_equal_their_yaml() {
        let values = [
            written::Check::object("deployment/web", "condition=Available"),
            written::Check::object_in("shop", "pods app=db", "delete"),
        ];
        assert_documented(include_str!("object.rs"), &values);
    }
}
