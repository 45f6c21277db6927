//! The key `of`, which makes a check or a limit one about the clients of an application.

use quorate_model::App;
use quorate_model::text::quoted;
use quorate_syntax::table::Field;
use quorate_syntax::{Node, Problems, Scope, did_you_mean, name, text};
use serde_json::json;

use crate::written;

pub(super) const OF: Field = Field::optional(
    "of: db",
    "Application in `clients` that the writes go to. Default: the API",
    name::label_schema,
);

/// Reads the name of an application that has clients.
pub(super) fn decode_of<'a>(
    node: &Node,
    scope: &'a Scope,
    problems: &mut Problems,
) -> Option<(String, &'a [App])> {
    let name = text(node, problems)?;
    let Some(clients) = scope.clients.get(name) else {
        let fix = did_you_mean(name, scope.clients.keys().map(String::as_str))
            .unwrap_or_else(|| "add it to `clients`, or remove `of` for writes to the API".into());
        problems
            .error(
                &node.place,
                format!("there are no clients of {}", quoted(name)),
            )
            .fix(fix);
        return None;
    };
    Some((name.to_owned(), clients))
}

impl written::Check {
    /// Makes a check of writes, such as [`Self::writes_acknowledged`], one of the writes to an
    /// application that has clients.
    ///
    /// YAML: `{ writes: acknowledged, of: db }`
    pub fn of(self, application: &str) -> Self {
        Self(written::merged(self.0, json!({ "of": application })))
    }

    /// Like [`of`](Self::of), but only the clients on these nodes count.
    ///
    /// YAML: `{ writes: acknowledged, of: db, on: worker1 }`
    pub fn of_clients_on(self, application: &str, nodes: impl Into<written::Target>) -> Self {
        Self(written::merged(
            self.of(application).0,
            json!({ "on": nodes.into() }),
        ))
    }
}

impl written::Invariant {
    /// Makes [`Self::no_write_lost`] or [`Self::write_pause_below`] a limit on the writes to an
    /// application that has clients.
    ///
    /// YAML: `writes: { of: db, none-lost: true }`
    pub fn of(mut self, application: &str) -> Self {
        // The decoder refuses any other invariant with this key.
        match self.0.get_mut("writes").filter(|it| it.is_object()) {
            Some(limits) => limits["of"] = json!(application),
            None => self.0["of"] = json!(application),
        }
        self
    }

    /// The application has stored no write that it has refused.
    ///
    /// YAML: `writes: { of: db, refused-absent: true }`
    pub fn refused_writes_absent(application: &str) -> Self {
        Self(json!({ "writes": { "refused-absent": true } })).of(application)
    }
}

#[cfg(test)]
mod tests {
    use crate::written::tests::{Written, assert_documented};
    use crate::written::{Check, Invariant};

    #[test]
    fn constructors_equal_their_yaml() {
        #[derive(serde::Serialize)]
        #[serde(untagged)]
        enum Either {
            Check(Check),
            Invariant(Invariant),
        }

        impl Written for Either {
            fn in_scenario(&self) -> (&'static str, serde_json::Value) {
                match self {
                    Self::Check(check) => check.in_scenario(),
                    Self::Invariant(invariant) => invariant.in_scenario(),
                }
            }
        }

        let values = [
            Either::Check(Check::writes_acknowledged().of("db")),
            Either::Check(Check::writes_acknowledged().of_clients_on("db", "worker1")),
            Either::Invariant(Invariant::no_write_lost().of("db")),
            Either::Invariant(Invariant::refused_writes_absent("db")),
        ];
        assert_documented(include_str!("clients.rs"), &values);
    }
}
